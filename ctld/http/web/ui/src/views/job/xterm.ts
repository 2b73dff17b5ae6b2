// A read-only xterm.js terminal for untrusted output. This module is loaded on demand, so it must import
// nothing of the main bundle.
import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";

/**
 * xterm.js creates style elements and sets style attributes, which the content security policy forbids. The
 * policy does allow the CSS object model, so the elements that it creates use that instead.
 */
function redirectStyles() {
  const createElement = document.createElement.bind(document);
  let sheets: [HTMLElement, CSSStyleSheet][] = [];
  document.createElement = (tag: string, options?: ElementCreationOptions) => {
    const element = createElement(tag === "style" ? "template" : tag, options);
    if (tag === "style") {
      const sheet = new CSSStyleSheet();
      const set = (text: string) => {
        sheet.replaceSync(text);
        sheets = [...sheets.filter(([owner]) => owner !== element && !disposed.has(owner)), [element, sheet]];
        document.adoptedStyleSheets = sheets.map(([, sheet]) => sheet);
      };
      Object.defineProperty(element, "textContent", { set });
    } else if (tag === "span") {
      element.setAttribute = setSpanAttribute;
    }
    return element;
  };
}

/** The stand-ins for the style elements of closed terminals. */
const disposed = new WeakSet<Element>();

function setSpanAttribute(this: HTMLElement, name: string, value: string) {
  if (name === "style") {
    this.style.cssText = value;
  } else {
    Element.prototype.setAttribute.call(this, name, value);
  }
}

redirectStyles();

/** Disables all control functions except colors and those of progress bars, as muster logs does. */
function restrict({ parser }: Terminal) {
  const ignore = () => true;
  for (let code = 0x30; code <= 0x7e; code++) {
    const final = String.fromCharCode(code);
    for (const intermediates of ["", "#", "%", "(", ")", "*", "+", "-", ".", "/"]) {
      parser.registerEscHandler({ intermediates, final }, ignore);
    }
    if (code < 0x40) {
      continue;
    }
    if (!"mABCDEFGK".includes(final)) {
      parser.registerCsiHandler({ final }, (params) => final !== "J" || params[0] !== 0);
    }
    for (const prefix of ["?", ">"]) {
      parser.registerCsiHandler({ prefix, final }, ignore);
    }
    for (const intermediates of [" ", "!", '"', "$", "'"]) {
      parser.registerCsiHandler({ intermediates, final }, ignore);
    }
  }
  for (const osc of [0, 1, 2, 4, 8, 10, 11, 12, 104, 110, 111, 112]) {
    parser.registerOscHandler(osc, ignore);
  }
}

export class Screen {
  private terminal: Terminal;
  private fitter = new FitAddon();
  private observer = new ResizeObserver(() => this.fit());
  private minColumns = 0;
  private isDisposed = false;

  constructor(private element: HTMLElement, scrollback: number) {
    const style = getComputedStyle(element);
    this.terminal = new Terminal({
      scrollback, convertEol: true, disableStdin: true, cursorInactiveStyle: "none", logLevel: "off", minimumContrastRatio: 4.5,
      fontFamily: style.getPropertyValue("--font-mono"), fontSize: 12,
    });
    this.terminal.loadAddon(this.fitter);
    restrict(this.terminal);
    this.terminal.attachCustomKeyEventHandler((event) => this.handleKey(event));
    this.terminal.open(element);
    this.terminal.textarea!.setAttribute("aria-label", "Job output");
    this.applyTheme();
    this.observer.observe(element.parentElement!);
  }

  /** Takes over the page's colors. */
  applyTheme() {
    const token = (name: string) => getComputedStyle(this.element).getPropertyValue(name).trim();
    const background = token("--surface-2");
    if (background !== this.terminal.options.theme?.background) {
      this.terminal.options.theme = { background, foreground: token("--text"), cursor: background, selectionBackground: token("--accent-fill") + "66" };
    }
  }

  /** Scrolls, and leaves all other keys to the browser. */
  private handleKey(event: KeyboardEvent): false {
    const { rows, buffer } = this.terminal;
    const lines = { ArrowUp: -1, ArrowDown: 1, PageUp: 1 - rows, PageDown: rows - 1, Home: -buffer.active.length, End: buffer.active.length }[event.key];
    if (lines && event.type === "keydown") {
      event.preventDefault();
      this.terminal.scrollLines(lines);
    }
    return false;
  }

  /** Makes the screen at least this wide. It scrolls sideways if necessary. */
  widen(columns: number) {
    if (columns > this.minColumns) {
      this.minColumns = columns;
      this.fit();
    }
  }

  private fit() {
    this.element.style.minWidth = "";
    const size = this.fitter.proposeDimensions();
    if (size?.cols && size.rows) {
      this.terminal.resize(Math.max(size.cols, this.minColumns), size.rows);
      if (size.cols < this.minColumns) {
        this.element.style.minWidth = `${Math.ceil((this.element.clientWidth * this.minColumns) / size.cols)}px`;
      }
    }
  }

  /** Resolves once the data is on the screen. If that is disposed first, it never does, so that no caller uses it again. */
  write(data: Uint8Array | string): Promise<void> {
    return new Promise((done) => this.terminal.write(data, () => this.isDisposed || done()));
  }

  async clear() {
    await this.write("\x18"); // ends an incomplete sequence, after all earlier writes
    this.terminal.reset();
    this.minColumns = 0;
  }

  /** The line of the cursor, counted from the top of the scrollback. */
  get line(): number {
    return this.terminal.buffer.active.baseY + this.terminal.buffer.active.cursorY;
  }

  get isAtBottom(): boolean {
    return this.terminal.buffer.active.viewportY === this.terminal.buffer.active.baseY;
  }

  /** Scrolls to a line, and optionally marks it. */
  reveal(line: number, mark: boolean) {
    this.terminal.scrollToLine(Math.max(mark ? line - 5 : line, 0));
    if (mark) {
      this.terminal.selectLines(line, line);
    }
  }

  dispose() {
    this.isDisposed = true;
    this.observer.disconnect();
    this.element.querySelectorAll("template").forEach((standIn) => disposed.add(standIn));
    this.terminal.dispose();
  }
}
