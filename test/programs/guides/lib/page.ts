/**
 * Reads the steps of a guide from its Markdown.
 *
 * - In a `console` block, `$ COMMAND` runs on server1, and `server2$ COMMAND` or `laptop$ COMMAND` elsewhere.
 *   It must exit with 0, with 1 if it ends in `# fails`, or with N if it ends in `# exit code N`.
 * - The lines below a command are a part of its output. `…` is any text; alone on a line, it is any lines.
 *   A note or a warning must be shown, or be among the lines of a `…`.
 * - A block after "as `PATH`:" is a file, and a `diff` block after "`PATH`:" changes a file in one place.
 */
import assert from 'node:assert/strict';

export interface Edit {
  readonly path: string;
  /** The text to replace; null for the whole file. */
  readonly from: string | null;
  readonly to: string;
}

export interface Step {
  readonly machine: string;
  /** The files shown since the previous command. They are written where this command runs. */
  readonly edits: readonly Edit[];
  readonly command: string;
  readonly exitCode: number;
  readonly shown: string;
}

const BLOCK = /(?:(\bas\s)?`([^`\s]+)`:\n\n)?^```(\w*)\n([^]*?)^```$/gm;
const PROMPT = /^(?=(?:server\d|laptop)?\$ )/m;
const COMMAND = /^(\w*)\$ ((?:.*\\\n)*.*)\n([^]*)$/;
/** The lines that a page may omit before and after what it shows. */
const UNSHOWN = '(?:(?![Nn]ote:|[Ww]arning:).*\n)*';

function sideOf(diff: string, otherSide: RegExp): string {
  return diff.replaceAll(otherSide, '').replaceAll(/^./gm, '');
}

export function stepsOf(page: string): Step[] {
  const steps: Step[] = [];
  const edits: Edit[] = [];
  // The commands in a warning count too.
  for (const [, as, path, language, text = ''] of page.replaceAll(/^> ?/gm, '').matchAll(BLOCK)) {
    if (language === 'console') {
      for (const part of text.split(PROMPT)) {
        const [, machine, command = '', shown = ''] = COMMAND.exec(part) ?? assert.fail(`no prompt: ${part}`);
        const exitCode = Number(/# exit code (\d+)$/.exec(command)?.[1] ?? command.endsWith('# fails'));
        steps.push({ machine: machine || 'server1', edits: edits.splice(0), command, exitCode, shown });
      }
    } else if (language === 'diff') {
      assert.ok(path, `no file is named before:\n${text}`);
      edits.push({ path, from: sideOf(text, /^\+.*\n/gm), to: sideOf(text, /^-.*\n/gm) });
    } else if (as && path) edits.push({ path, from: null, to: text });
  }
  return steps;
}

/** The widths of columns and empty lines do not count. */
function linesOf(text: string): string[] {
  return text
    .split('\n')
    .map((line) => line.trim().replaceAll(/\s+/g, ' '))
    .filter((line) => line !== '');
}

export function isShownBy(shown: string, printed: string): boolean {
  const patterns = linesOf(shown).map((line) => {
    const parts = line.split(/ ?… ?/).map((part) => RegExp.escape(part));
    return line === '…' ? '(?:.*\n)*' : `${parts.join('.*')}\n`;
  });
  return new RegExp(`^${UNSHOWN}${patterns.join('')}${UNSHOWN}$`).test(`${linesOf(printed).join('\n')}\n`);
}
