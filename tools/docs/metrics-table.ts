/**
 * The generated part of docs/METRICS.md: every metric with its type, labels and meaning.
 *
 * `node tools/docs/metrics-table.ts` rewrites it; a test compares.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { metricGroups } from '../../src/model/metrics.ts';

const page = fileURLToPath(new URL('../../docs/METRICS.md', import.meta.url));
const BEGIN = '<!-- generated: every metric -->';
const END = '<!-- end of the generated part -->';

function tables(): string {
  const lines = metricGroups.flatMap(([teller, definitions]) => [
    `### ${teller}`,
    '',
    '| metric | type | labels | meaning |',
    '|---|---|---|---|',
    ...Object.entries(definitions).map(
      ([name, { type, labels, help }]) =>
        `| \`${name}\` | ${type} | ${labels.map((label) => `\`${label}\``).join(', ')} | ${help} |`,
    ),
    '',
  ]);
  return lines.join('\n');
}

/** The page as it is, and with the tables as they should be. */
export function metricsPage(): { readonly now: string; readonly wanted: string } {
  const now = readFileSync(page, 'utf8');
  const begin = now.indexOf(BEGIN);
  const end = now.indexOf(END);
  if (begin < 0 || end < begin)
    throw new Error(`docs/METRICS.md has no generated part between ${BEGIN} and ${END}`);
  return { now, wanted: `${now.slice(0, begin)}${BEGIN}\n\n${tables()}\n${now.slice(end)}` };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(page, metricsPage().wanted);
