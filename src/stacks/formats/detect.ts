/** Distinguishes Kubernetes manifests and Marathon definitions from compose files, by their top-level keys. */
import { SwarmdError } from '../../base/errors.ts';
import { composeError } from '../compose/compose-error.ts';
import type { StackSource } from '../compose/load-stack.ts';
import type { YamlNode } from '../compose/yaml/tree.ts';
import { Report } from './report.ts';
import { parseManifests } from './syntax.ts';

export type Format = 'kubernetes' | 'marathon';

/** The parsed files of a stack that is not written for Compose. */
export interface Manifests {
  readonly format: Format;
  readonly documents: readonly YamlNode[];
}

const DESCRIPTIONS = {
  compose: 'a compose file',
  kubernetes: 'a Kubernetes manifest',
  marathon: 'a Marathon definition',
} as const;

/** The first format that has one of a document's keys is the document's. */
const TOP_LEVEL_KEYS = [
  ['compose', ['services', 'include']],
  ['kubernetes', ['apiVersion', 'kind']],
  ['marathon', ['id', 'apps', 'app', 'groups', 'pods', 'cmd', 'container', 'containers', 'instances']],
] as const;

/** Text without any of these is left to the compose loader unparsed. */
const MAY_BE_MANIFEST =
  /apiVersion|^kind *:|^(?:- )?(?:id|apps|groups) *:|"(?:id|apps?|groups|pods|cmd|kind|containers?)"\s*:/m;
const MAY_BE_COMPOSE = /^(?:services|include) *:|"services"\s*:/m;

/** Null if the files are for the compose loader. Throws COMPOSE if they cannot be parsed, or mix formats. */
export function readManifests(sources: readonly StackSource[]): Manifests | null {
  if (!sources.some(isManifest)) return null;
  const report = new Report();
  const documents = sources.flatMap((source) => report.attempt(() => parsed(source)) ?? []);
  report.throwErrors();
  const first = documents.find((one) => formatOf(one) !== 'compose' && formatOf(one) !== undefined);
  if (first === undefined) return null;
  const format = formatOf(first) as Format;
  const example = `${first.mark.file}:${first.mark.line} is ${DESCRIPTIONS[format]}`;
  for (const document of documents) {
    const other = formatOf(document);
    if (other === format) continue;
    const problem =
      other === undefined
        ? `${example}, but this has no ${format === 'kubernetes' ? 'apiVersion and kind' : 'id'}`
        : `this is ${DESCRIPTIONS[other]}, but ${example}; a stack has one format, so deploy them as two, or convert with "swarmd stack config"`;
    throw composeError(document.mark, problem);
  }
  return { format, documents };
}

/** A file that has signs of both is a manifest only if it parses as one; the compose loader reports its errors. */
function isManifest(source: StackSource): boolean {
  if (!MAY_BE_MANIFEST.test(source.text)) return false;
  if (!MAY_BE_COMPOSE.test(source.text)) return true;
  try {
    return parsed(source).some((one) => (formatOf(one) ?? 'compose') !== 'compose');
  } catch (error) {
    if (error instanceof SwarmdError)
      return /(?:^|\n)apiVersion *:|^[\s[{]*"(?:id|apiVersion)"/.test(source.text);
    throw error;
  }
}

/** The documents of a file. The items of a top-level list count as documents. */
function parsed(source: StackSource): YamlNode[] {
  return parseManifests(source).flatMap((node) => (node.kind === 'sequence' ? node.items : [node]));
}

function formatOf(node: YamlNode): keyof typeof DESCRIPTIONS | undefined {
  if (node.kind !== 'mapping') return undefined;
  return TOP_LEVEL_KEYS.find(([, keys]) => keys.some((key) => node.entries.has(key)))?.[0];
}
