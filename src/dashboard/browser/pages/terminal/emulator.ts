/** xterm.js, fitted to an element, within the content security policy. It is loaded with the first session. */
import { FitAddon } from '@xterm/addon-fit';
import { Terminal } from '@xterm/xterm';

/** The lines that a terminal keeps above its screen. */
const TERMINAL_SCROLLBACK_MAX = 5_000;

/** Operating system commands that output must not use. */
const OSC = { hyperlink: 8, clipboard: 52 };

/**
 * xterm.js sets true colours as `style` attributes of spans. The policy refuses these, but allows the same through the
 * CSSOM. Its option `documentOverride` reaches neither these spans nor the style sheet of its scroll bar.
 */
HTMLSpanElement.prototype.setAttribute = function setAttribute(name: string, value: string): void {
  if (name === 'style') this.style.cssText = value;
  else Element.prototype.setAttribute.call(this, name, value);
};

/** Gives the page's nonce to the style elements that `create` makes. */
function withNonce(create: () => void): void {
  const nonce = document.querySelector<HTMLMetaElement>('meta[name="csp-nonce"]')?.content ?? '';
  const createElement = document.createElement.bind(document);
  const value = (name: string): HTMLElement =>
    Object.assign(createElement(name), name === 'style' ? { nonce } : {});
  Object.defineProperty(document, 'createElement', { value, configurable: true });
  try {
    create();
  } finally {
    Reflect.deleteProperty(document, 'createElement');
  }
}

/** Whether the browser handles a key, instead of the command. */
function isForBrowser({ key, shiftKey, ctrlKey }: KeyboardEvent, hasSelection: boolean): boolean {
  if (key === 'Tab') return shiftKey;
  return ctrlKey && ((key === 'c' && hasSelection) || (key === 'V' && shiftKey));
}

/** Opens a terminal in `host`, in that element's font and colours, until `signal` aborts. */
export function openEmulator(host: HTMLElement, signal: AbortSignal): Terminal {
  const { fontFamily, color, backgroundColor } = getComputedStyle(host);
  const terminal = new Terminal({
    fontFamily,
    fontSize: 13,
    lineHeight: 1.2,
    scrollback: TERMINAL_SCROLLBACK_MAX,
    minimumContrastRatio: 4.5,
    theme: { foreground: color, background: backgroundColor, cursor: color },
  });
  const fit = new FitAddon();
  terminal.loadAddon(fit);
  for (const code of Object.values(OSC)) terminal.parser.registerOscHandler(code, () => true);
  terminal.attachCustomKeyEventHandler((event) => !isForBrowser(event, terminal.hasSelection()));
  withNonce(() => terminal.open(host));
  fit.fit();
  const observer = new ResizeObserver(() => fit.fit());
  observer.observe(host);
  signal.addEventListener('abort', () => {
    observer.disconnect();
    terminal.dispose();
  });
  return terminal;
}
