// What the user has typed into a form and not yet submitted. It is in localStorage, because a new sign-in opens another tab.
// It is removed when she signs out, when another user signs in, and after a day.
const storageKey = "muster.drafts";
const lifetimeMs = 24 * 3600_000;

interface Drafts {
  user: string;
  forms: Record<string, { savedAt: number; value: unknown }>;
}

/** The signed-in user, or "" after a sign-out, so that a form that is still open saves nothing. */
let owner = "";

/** Returns the owner's current drafts. Whatever else the storage holds, such as another release's format, counts as none. */
function read(): Drafts {
  try {
    const stored: Drafts | null = JSON.parse(localStorage.getItem(storageKey) ?? "null");
    const forms = Object.entries(owner && stored?.user === owner ? stored.forms : {}).filter(([, form]) => Date.now() - form.savedAt < lifetimeMs);
    return { user: owner, forms: Object.fromEntries(forms) };
  } catch {
    return { user: owner, forms: {} };
  }
}

function write(drafts: Drafts): void {
  if (Object.keys(drafts.forms).length === 0) {
    localStorage.removeItem(storageKey);
  } else {
    localStorage.setItem(storageKey, JSON.stringify(drafts));
  }
}

/** Removes the drafts of all other users, and the expired ones. With "", it removes all. */
export function keepDraftsOf(user: string): void {
  owner = user;
  write(read());
}

export function loadDraft<T>(form: string): T | undefined {
  return read().forms[form]?.value as T | undefined;
}

/** Stores the draft of a form, or with undefined removes it. It returns false if the browser has no room for it. */
export function saveDraft(form: string, value: unknown): boolean {
  const others = read();
  delete others.forms[form];
  const added = value !== undefined && owner ? { [form]: { savedAt: Date.now(), value } } : {};
  try {
    write({ ...others, forms: { ...others.forms, ...added } });
    return true;
  } catch {
    write(others); // an earlier state of the form must not come back
    return false;
  }
}

/** Takes the drafts out of this controller's origin, where no later sign-out could reach them, for importDrafts on another. */
export function exportDrafts(): string {
  const text = localStorage.getItem(storageKey) ?? "";
  localStorage.removeItem(storageKey);
  return text;
}

export function importDrafts(text: string): void {
  localStorage.setItem(storageKey, text);
}
