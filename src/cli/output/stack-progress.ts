/** The progress of several services: a line for each that is done and, on a terminal, a redrawn line for each other. */
import { escapeValue } from '../../base/control-characters.ts';
import type { CliEnv } from '../context.ts';
import { printLine, printRaw } from './format.ts';
import { SLOT_LINES_MAX } from './progress.ts';

export class StackProgress {
  readonly #cli: CliEnv;
  readonly #pending = new Map<string, string>();
  #drawn = 0;

  constructor(cli: CliEnv) {
    this.#cli = cli;
  }

  /** Shows the state of a service that is not done. Outside a terminal, only a new state that `isLogged` is printed. */
  update(name: string, text: string, isLogged: boolean): void {
    if (this.#pending.get(name) === text) return;
    this.#pending.set(name, text);
    if (this.#cli.terminal.isTty) this.#draw([]);
    else if (isLogged) printLine(this.#cli, escapeValue(`${name}: ${text}`));
  }

  finish(name: string, text: string): void {
    this.#pending.delete(name);
    const line = escapeValue(`${name}: ${text}`);
    if (this.#cli.terminal.isTty) this.#draw([line]);
    else printLine(this.#cli, line);
  }

  /** Replaces the redrawn lines with `lasting`, followed by the current ones. */
  #draw(lasting: readonly string[]): void {
    const width = Math.max(20, this.#cli.terminal.columns) - 1;
    const lines = Array.from(this.#pending.entries().take(SLOT_LINES_MAX), ([name, text]) =>
      escapeValue(`${name}: ${text}`).slice(0, width),
    );
    if (this.#pending.size > lines.length) lines.push(`and ${this.#pending.size - lines.length} more`);
    const up = this.#drawn === 0 ? '' : `\u001B[${this.#drawn}A`;
    this.#drawn = lines.length;
    printRaw(
      this.#cli,
      `${up}${[...lasting, ...lines].map((line) => `\r\u001B[2K${line}\n`).join('')}\u001B[J`,
    );
  }
}
