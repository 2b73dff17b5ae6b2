import { useEffect, useState } from "preact/hooks";

export type Theme = "light" | "dark";

const storageKey = "muster-theme";
const changeEvent = "muster:theme";
const prefersDark = matchMedia("(prefers-color-scheme: dark)");

function currentTheme(): Theme {
  const stored = localStorage.getItem(storageKey);
  if (stored === "light" || stored === "dark") {
    return stored;
  }
  return prefersDark.matches ? "dark" : "light";
}

function applyTheme(): void {
  document.documentElement.dataset.theme = currentTheme();
  dispatchEvent(new Event(changeEvent));
}

/** Applies the user's theme, or else the system's, and follows changes of the latter. */
export function initTheme(): void {
  applyTheme();
  prefersDark.addEventListener("change", applyTheme);
}

export function setTheme(theme: Theme): void {
  localStorage.setItem(storageKey, theme);
  applyTheme();
}

/** Returns the current theme. A component that draws on a canvas redraws when it changes. */
export function useTheme(): Theme {
  const [theme, update] = useState(currentTheme);
  useEffect(() => {
    const listener = () => update(currentTheme());
    addEventListener(changeEvent, listener);
    return () => removeEventListener(changeEvent, listener);
  }, []);
  return theme;
}

/** Returns the value of a design token in tokens.css, such as "--accent", for drawing on a canvas. */
export function token(name: string): string {
  return getComputedStyle(document.documentElement).getPropertyValue(name).trim();
}
