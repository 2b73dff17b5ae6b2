// The empty, loading and error states of a view.
import { CircleAlert, CircleCheck, Inbox, Info, Lock, SearchX, type LucideIcon } from "lucide-preact";
import type { ComponentChildren } from "preact";
import type { ApiError, Resource } from "../api";
import type { Tone } from "./status";

/** Says that there is nothing to show. The children say why, or what to do. */
export function Empty({ icon: Icon = Inbox, tone = "neutral", title, children }: { icon?: LucideIcon; tone?: Tone; title: string; children?: ComponentChildren }) {
  return (
    <div class={`placeholder tone-${tone}`}>
      <Icon size={20} />
      <strong>{title}</strong>
      {children && <div>{children}</div>}
    </div>
  );
}

export function Notice({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  const Icon = { accent: Info, neutral: Info, ok: CircleCheck, warn: CircleAlert, bad: CircleAlert }[tone];
  return (
    <div class={`notice tone-${tone}`}>
      <Icon size={16} />
      <div>{children}</div>
    </div>
  );
}

export function ErrorNotice({ error }: { error: ApiError }) {
  return (
    <div role="alert">
      <Notice tone="bad">
        <strong>{error.message}</strong>
        {error.hint && <div>{error.hint}</div>}
      </Notice>
    </div>
  );
}

export function Loading() {
  return (
    <div class="skeleton" role="status" aria-label="Loading" aria-busy="true">
      <span />
      <span />
      <span />
      <span />
    </div>
  );
}

/** Renders the data of a resource, or its loading or error state. */
export function Load<T>({ resource, children }: { resource: Resource<T>; children: (data: T) => ComponentChildren }) {
  const { data, error } = resource;
  if (data !== undefined) {
    return <>{children(data)}</>;
  }
  if (!error) {
    return <Loading />;
  }
  if (error.status === 403 || error.status === 404) {
    return (
      <Empty icon={error.status === 403 ? Lock : SearchX} title={error.message}>
        {error.hint}
      </Empty>
    );
  }
  return (
    <div role="alert">
      <Empty icon={CircleAlert} tone="bad" title={error.message}>
        <p>{error.hint}</p>
        <button onClick={resource.reload}>Try again</button>
      </Empty>
    </div>
  );
}
