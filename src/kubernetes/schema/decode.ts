/** The body of a request as a plain value of limited depth. */
import { parseYamlDocuments, type YamlNode } from '../../stacks/compose/yaml/tree.ts';
import { DEPTH_MAX, isDeeperThan } from './json.ts';
import { decodeProtobuf } from './protobuf.ts';
import { badRequest, unsupportedMediaType } from './status.ts';

const PROTOBUF = 'application/vnd.kubernetes.protobuf';
const DUPLICATES_MAX = 100;

const duplicates = new WeakMap<object, readonly string[]>();

/** The paths of the keys that the text of a decoded body had twice. The last value counts. */
export function duplicatesOf(decoded: object): readonly string[] {
  return duplicates.get(decoded) ?? [];
}

export function mediaTypeOf(contentType: string | undefined): string {
  return (contentType ?? '').replace(/;.*/s, '').trim().toLowerCase();
}

/** The index of the quote that ends the string which starts at `start`. */
function endOfString(text: string, start: number): number {
  let at = start + 1;
  while (text[at] !== '"') at += text[at] === '\\' ? 2 : 1;
  return at;
}

/** @param text valid JSON. */
function findDuplicates(text: string, found: string[]): void {
  const open: { readonly keys: Set<string>; step: string | number }[] = [];
  let [start, end] = [0, 0];
  for (let at = 0; at < text.length && found.length < DUPLICATES_MAX; at++) {
    const character = text[at];
    const inner = open.at(-1);
    if (character === '"') {
      start = at;
      end = endOfString(text, at);
      at = end;
    } else if (character === '{' || character === '[') open.push({ keys: new Set(), step: 0 });
    else if (character === '}' || character === ']') open.pop();
    else if (character === ',' && typeof inner?.step === 'number') inner.step++;
    else if (character === ':' && inner !== undefined) {
      inner.step = JSON.parse(text.slice(start, end + 1)) as string;
      if (inner.keys.has(inner.step))
        found.push(open.map(({ step }) => (typeof step === 'number' ? `[${step}]` : `.${step}`)).join(''));
      inner.keys.add(inner.step);
    }
  }
}

function plainValue(node: YamlNode, path: string, found: string[]): unknown {
  if (node.kind === 'scalar') return node.value;
  if (node.kind === 'sequence') return node.items.map((item, i) => plainValue(item, `${path}[${i}]`, found));
  return Object.fromEntries(
    node.entries.entries().map(([key, { value, replacesLine }]) => {
      if (replacesLine !== undefined && found.length < DUPLICATES_MAX) found.push(`${path}.${key}`);
      return [key, plainValue(value, `${path}.${key}`, found)];
    }),
  );
}

function checkDepth(value: unknown): unknown {
  if (isDeeperThan(value, DEPTH_MAX)) throw new Error(`it is nested more than ${DEPTH_MAX} levels deep`);
  return value;
}

function parseText(text: string, mayBeYaml: boolean, found: string[]): unknown {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    // The parser's message quotes the text, which may be a secret.
    if (!mayBeYaml) throw new Error('it is not valid JSON', { cause: error });
    const [node] = parseYamlDocuments('body', text, { mayRepeat: () => true });
    return node === undefined ? null : checkDepth(plainValue(node, '', found));
  }
  checkDepth(value);
  findDuplicates(text, found);
  return value;
}

/** Decodes JSON, YAML or Kubernetes' protobuf. Throws a StatusError. */
export function decodeBody(contentType: string | undefined, bytes: Buffer): unknown {
  const type = mediaTypeOf(contentType) || 'application/json';
  const syntax = type === PROTOBUF ? 'protobuf' : /^application\/(?:[\w-]+\+)?(json|yaml)$/.exec(type)?.[1];
  if (syntax === undefined) throw unsupportedMediaType(['application/json', 'application/yaml', PROTOBUF]);
  try {
    if (syntax === 'protobuf') return checkDepth(decodeProtobuf(bytes));
    const found: string[] = [];
    const value = parseText(bytes.toString(), syntax === 'yaml', found);
    if (typeof value === 'object' && value !== null)
      duplicates.set(
        value,
        found.map((path) => path.replace(/^\./, '')),
      );
    return value;
  } catch (error) {
    throw badRequest(`the body of the request cannot be decoded: ${(error as Error).message}`);
  }
}
