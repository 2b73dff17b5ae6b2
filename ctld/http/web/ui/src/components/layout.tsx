// The building blocks of a page.
import { ChevronLeft } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import type { Tone } from "./status";

interface PageProps {
  title: string;
  /** Shown beside the title, such as a Badge. */
  status?: ComponentChildren;
  subtitle?: ComponentChildren;
  parent?: { href: string; label: string };
  actions?: ComponentChildren;
  children?: ComponentChildren;
}

/** The root of every view. It stacks its children and sets the document's title. */
export function Page({ title, status, subtitle, parent, actions, children }: PageProps) {
  useEffect(() => {
    document.title = `${title} · Muster`;
  }, [title]);
  return (
    <div class="stack">
      <header class="page-header">
        <div>
          {parent && (
            <a class="breadcrumb" href={parent.href}>
              <ChevronLeft size={15} />
              {parent.label}
            </a>
          )}
          <div class="row">
            <h1>{title}</h1>
            {status}
          </div>
          {subtitle && <div class="subtitle">{subtitle}</div>}
        </div>
        {actions && <div class="row">{actions}</div>}
      </header>
      {children}
    </div>
  );
}

interface CardProps {
  title?: string;
  actions?: ComponentChildren;
  /** Removes the padding, for a table. */
  flush?: boolean;
  children?: ComponentChildren;
}

export function Card({ title, actions, flush, children }: CardProps) {
  return (
    <section class="card">
      {(title || actions) && (
        <header>
          {title && <h2>{title}</h2>}
          {actions && <div class="row">{actions}</div>}
        </header>
      )}
      <div class={flush ? "card-body flush" : "card-body"}>{children}</div>
    </section>
  );
}

interface StatProps {
  label: string;
  value: string;
  detail?: ComponentChildren;
  tone?: Tone;
  href?: string;
}

/** A headline number. Put several in an element with the class "stats". */
export function Stat({ label, value, detail, tone, href }: StatProps) {
  const Tag = href ? "a" : "div";
  return (
    <Tag class="card stat" href={href}>
      <span class="stat-label">{label}</span>
      <span class={tone ? `stat-value tone-${tone}` : "stat-value"}>{value}</span>
      {detail && <span class="stat-detail">{detail}</span>}
    </Tag>
  );
}

/** A list of names and values. Empty values are left out. */
export function Facts({ items }: { items: [name: string, value: ComponentChildren][] }) {
  const present = items.filter(([, value]) => value || value === 0);
  return <dl class="facts">{present.flatMap(([name, value]) => [<dt>{name}</dt>, <dd>{value}</dd>])}</dl>;
}

interface SegmentedProps<T extends string> {
  label: string;
  options: [value: T, text: string][];
  value: T;
  onChange(value: T): void;
}

/** A choice among a few options. */
export function Segmented<T extends string>({ label, options, value, onChange }: SegmentedProps<T>) {
  return (
    <div class="segmented" role="group" aria-label={label}>
      {options.map(([option, text]) => (
        <button type="button" key={option} aria-pressed={option === value} onClick={() => onChange(option)}>
          {text}
        </button>
      ))}
    </div>
  );
}

/** Explains the colors of a graphic. Each color is a design token, such as "--ok-fill". */
export function Legend({ items }: { items: { label: string; color: string; value?: string }[] }) {
  return (
    <ul class="legend">
      {items.map(({ label, color, value }) => (
        <li key={label}>
          <i style={{ background: `var(${color})` }} />
          {label}
          {value && <b>{value}</b>}
        </li>
      ))}
    </ul>
  );
}

/** Shows details beside the pointer, whose position is relative to the window. */
export function Tooltip({ x, y, children }: { x: number; y: number; children: ComponentChildren }) {
  const offset = 14;
  const horizontal = x < innerWidth / 2 ? { left: `${x + offset}px` } : { right: `${innerWidth - x + offset}px` };
  const vertical = y < innerHeight / 2 ? { top: `${y + offset}px` } : { bottom: `${innerHeight - y + offset}px` };
  return (
    <div class="tooltip" style={{ ...horizontal, ...vertical }}>
      {children}
    </div>
  );
}
