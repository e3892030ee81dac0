/** Parses manifests, and names the cause where a file is not what it looks like: a template, or JSON with extras. */
import { SwarmdError } from '../../base/errors.ts';
import { withLineFeeds } from '../../base/text-file.ts';
import { composeError } from '../compose/compose-error.ts';
import type { StackSource } from '../compose/load-stack.ts';
import { type Mark, parseYamlDocuments, type YamlLimits, type YamlNode } from '../compose/yaml/tree.ts';

/** A rendered chart is one file, so the limits are higher than those of a compose file. */
export const MANIFEST_LIMITS: YamlLimits = { characters: 32 * 1024 * 1024, nodes: 2_000_000 };

/** Helm, kubectl and Marathon take a key's last value. These keys repeat only where two objects have run together. */
const OPTIONS = {
  limits: MANIFEST_LIMITS,
  mayRepeat: (key: string): boolean => !['apiVersion', 'kind', 'id'].includes(key),
};

/** What some versions of `helm template` print before a chart from an OCI registry. */
const PULL_REPORT = /^Pulled: .*\nDigest: .*\n(?=---)/;

const RENDER =
  'the file is a template that was not rendered; for a Helm chart: helm template NAME CHART | swarmd stack deploy -c - NAME';

/** The documents of a file, except empty ones. Throws COMPOSE with file and line. */
export function parseManifests({ file, text: saved }: StackSource): YamlNode[] {
  const text = withLineFeeds(saved.replace(/^\uFEFF/, '')).replace(PULL_REPORT, '\n\n');
  if (text.length <= MANIFEST_LIMITS.characters && isJson(file, text))
    return parseYamlDocuments(file, jsonAsYaml(file, text), OPTIONS);
  const documents = parseYaml(file, text);
  if (CHART_VALUE.test(text)) documents.forEach(rejectChartValues);
  return documents;
}

function parseYaml(file: string, text: string): YamlNode[] {
  try {
    return parseYamlDocuments(file, text, OPTIONS);
  } catch (error) {
    if (!(error instanceof SwarmdError)) throw error;
    const start = text.search(CHART_VALUE);
    const line = text.split('\n', Number(error.details['line'])).at(-1) ?? '';
    if (line.includes('{{')) throw composeError(error.details as unknown as Mark, RENDER, { cause: error });
    throw start < 0 ? error : composeError(markAt(file, text, start), RENDER, { cause: error });
  }
}

/** An action of a Helm template. Other programs' templates, such as Prometheus' alerts, have none of these words. */
const CHART_VALUE =
  /\{\{-? *(?:(?:include|template) "|[^{}\n]{0,200}?(?<![\w)])\.(?:Values|Release|Chart|Capabilities)\b)/;
/** Keys whose content is passed to other programs, and so may be a template of theirs. */
const PAYLOAD_KEYS: ReadonlySet<string> = new Set(['data', 'stringData', 'annotations', 'openAPIV3Schema']);

/** A template whose actions are all quoted is valid YAML. */
function rejectChartValues(node: YamlNode): void {
  if (node.kind === 'sequence') node.items.forEach(rejectChartValues);
  else if (node.kind === 'mapping') {
    for (const [key, { value }] of node.entries) if (!PAYLOAD_KEYS.has(key)) rejectChartValues(value);
  } else if (CHART_VALUE.test(node.text)) throw composeError(node.mark, RENDER);
}

/** Flow-style YAML starts with a brace too, but has no quotes around its first key. */
function isJson(file: string, text: string): boolean {
  if (/^---/m.test(text)) return false;
  const start = text.slice(0, 4096).replace(/\/\/.*|\/\*[^]*?\*\//g, '');
  return file.toLowerCase().endsWith('.json') ? /^\s*[[{]/.test(start) : /^\s*(?:\[\s*)?\{\s*"/.test(start);
}

/** Checks JSON, which may be several objects in a row, and returns it as YAML documents on the same lines. */
function jsonAsYaml(file: string, text: string): string {
  const values = text.split(/(?=^\{)(?<=\}\s{0,200}\n)/m);
  let offset = 0;
  for (const value of values) {
    try {
      JSON.parse(value);
    } catch (error) {
      const { at, problem } = jsonProblem(value, (error as Error).message);
      throw composeError(markAt(file, text, offset + at), `not valid JSON: ${problem}`, { cause: error });
    }
    offset += value.length;
  }
  // Valid JSON has tabs only between its tokens, where YAML may not.
  return values.join('--- ').replaceAll('\t', ' ');
}

const JSON_TOKEN =
  /\s+|"[^"\\\n]*(?:\\.[^"\\\n]*){0,100000}"|-?\d[\d.eE+-]*|true|false|null|,(?!\s*[}\]])|\{(?!\{)|[}[\]:]/y;

const JSON_EXTRAS: readonly (readonly [start: RegExp, problem: string])[] = [
  [/^(?:\/[/*]|#)/, 'JSON has no comments; remove it'],
  [/^,/, 'remove the comma after the last item'],
  [/^(?:\{\{|\$|<%)/, 'the file is a template that was not rendered'],
  [/^"/, 'the string does not end on its line'],
  [/^['“”]/, 'strings need straight double quotes'],
];

/** The first thing that is no JSON token; otherwise what the parser said, where it said so. */
function jsonProblem(text: string, message: string): { readonly at: number; readonly problem: string } {
  let at = 0;
  for (JSON_TOKEN.lastIndex = 0; JSON_TOKEN.test(text);) at = JSON_TOKEN.lastIndex;
  const rest = text.slice(at, at + 20).split('\n', 1)[0] ?? '';
  // Neither that text nor the parser's excerpt is quoted: it may be the value of a secret.
  if (rest !== '')
    return {
      at,
      problem:
        JSON_EXTRAS.find(([start]) => start.test(rest))?.[1] ??
        'unexpected text; a string needs double quotes',
    };
  const [, problem = message.replace(/, (?:\.{3})?".*/s, ''), position] =
    /^(.*?)(?: in JSON)? at position (\d+)/.exec(message) ?? [];
  const missing = text.search(/[:,[]\s*,|:\s*[}\]]/);
  if (position === undefined && missing >= 0) return { at: missing, problem: 'a value is missing' };
  return {
    at: Number(position ?? text.trimEnd().length),
    problem: problem.replace(/^./, (one) => one.toLowerCase()),
  };
}

function markAt(file: string, text: string, offset: number): Mark {
  return { file, line: text.slice(0, offset).split('\n').length, column: 1 };
}
