/** The index of the decision records, for docs/internals/adr/README.md. */
import { readdirSync, readFileSync } from 'node:fs';
import { table } from './markdown.ts';

const DIRECTORY = new URL('../../docs/internals/adr/', import.meta.url);

const HEAD = /^# (\d+)\. (.+)\n\n\*\*Status\*\* ([^]+?)\n\n/;

/** The parts of a status that tell whether the decision still holds. */
const STANDING = /^(?:accepted|proposed)|(?:partly )?(?:superseded|amended) by \[ADR \d+\]\([^)]+\)/gi;

function row(file: string): string[] {
  const [, number = '', title = '', status = ''] =
    HEAD.exec(readFileSync(new URL(file, DIRECTORY), 'utf8')) ?? [];
  const standing = status.replaceAll('\n', ' ').match(STANDING);
  if (standing === null) {
    throw new Error(
      `${file} must begin with "# NUMBER. Title" and a paragraph such as "**Status** accepted"`,
    );
  }
  const phrases = standing.map((phrase) => phrase.charAt(0).toLowerCase() + phrase.slice(1));
  return [number, `[${title}](${file})`, phrases.join('; ')];
}

export function decisionIndex(): string {
  const files = readdirSync(DIRECTORY).filter((file) => /^\d{4}-.+\.md$/.test(file));
  return table(['ADR', 'decision', 'status'], files.toSorted().map(row));
}
