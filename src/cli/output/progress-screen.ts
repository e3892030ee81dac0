/** Shows the progress of one service's rollout. */
import { escapeValue } from '../../base/control-characters.ts';
import type { CliEnv } from '../context.ts';
import { printLine, printRaw, styled } from './format.ts';
import type { ProgressView } from './progress.ts';

const STYLES = {
  progressing: 'bold',
  converged: 'green',
  paused: 'red',
  'rolled-back': 'yellow',
  'rollback-paused': 'red',
} as const;

/** Draws progress: in place on a terminal, otherwise as lines that differ from the last. */
export class ProgressScreen {
  readonly #cli: CliEnv;
  readonly #quiet: boolean;
  readonly #errors = new Set<string>();
  #drawn = 0;
  #last = '';

  constructor(cli: CliEnv, quiet: boolean) {
    this.#cli = cli;
    this.#quiet = quiet;
  }

  show(view: ProgressView, note: string): void {
    if (this.#quiet) return;
    const { terminal } = this.#cli;
    if (!terminal.isTty) {
      this.#plain(
        view,
        note === '' ? '' : note.replace(/\d+ seconds?|about a minute|\d+ minutes/, 'a moment'),
      );
      return;
    }
    const width = Math.max(20, terminal.columns);
    const cut = (line: string): string => escapeValue(line).slice(0, width - 1);
    const lines = view.lines.map(cut);
    if (note !== '') lines.push(styled(this.#cli, STYLES[view.state], cut(note)));
    const text = `${this.#up()}${lines.map((line) => `\r\u001B[2K${line}\n`).join('')}\u001B[J`;
    this.#drawn = lines.length;
    printRaw(this.#cli, text);
  }

  /** Keeps the drawn lines on screen after Ctrl-C. */
  detach(): void {
    this.#drawn = 0;
  }

  #up(): string {
    return this.#drawn === 0 ? '' : `\u001B[${this.#drawn}A`;
  }

  #plain(view: ProgressView, note: string): void {
    for (const line of [view.lines[0] ?? '', note]) {
      if (line === '' || line === this.#last) continue;
      if (line === view.lines[0] && this.#last.startsWith('verify') && note !== '') continue;
      this.#last = line;
      printLine(this.#cli, escapeValue(line));
    }
    for (const { message: error } of view.errors) {
      // Deduplicate errors that differ only in a port or a task id.
      const key = error.replaceAll(/:\d+/g, '').replace(/^task \w+ /, '');
      if (this.#errors.has(key)) continue;
      this.#errors.add(key);
      printLine(this.#cli, `  ${escapeValue(error)}`);
    }
  }
}
