/** The body of a request as a plain value of limited depth and size. Of duplicate keys, the last counts. */
import { DEPTH_MAX, isDeeperThan } from '../../../../model/kubernetes/document.ts';
import { KUBERNETES_OBJECT_BYTES_MAX } from '../../../../model/kubernetes/objects.ts';
import { parseYamlDocuments, YAML_TEXT_MAX, type YamlNode } from '../../../../stacks/compose/yaml/tree.ts';
import { VALUES_MAX } from './json.ts';
import { decodeProtobuf } from './protobuf.ts';
import { badRequest, StatusError, unsupportedMediaType } from './status.ts';

const PROTOBUF = 'application/vnd.kubernetes.protobuf';
/** A key is a node too. */
const YAML_LIMITS = {
  characters: YAML_TEXT_MAX,
  nodes: 2 * VALUES_MAX,
  aliasedCharacters: KUBERNETES_OBJECT_BYTES_MAX,
};

export function mediaTypeOf(contentType: string | undefined): string {
  return (contentType ?? '').replace(/;.*/s, '').trim().toLowerCase();
}

function plainValue(node: YamlNode): unknown {
  if (node.kind === 'scalar') return node.value;
  if (node.kind === 'sequence') return node.items.map(plainValue);
  return Object.fromEntries(node.entries.entries().map(([key, { value }]) => [key, plainValue(value)]));
}

function parseText(text: string, mayBeYaml: boolean): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    // The parser's message quotes the text, which may be a secret.
    if (!mayBeYaml) throw new Error('it is not valid JSON', { cause: error });
    const [node] = parseYamlDocuments('body', text, { mayRepeat: () => true, limits: YAML_LIMITS });
    return node === undefined ? null : plainValue(node);
  }
}

/** Decodes JSON, YAML or Kubernetes' protobuf. Throws a StatusError. */
export function decodeBody(contentType: string | undefined, bytes: Buffer): unknown {
  const type = mediaTypeOf(contentType) || 'application/json';
  const syntax = type === PROTOBUF ? 'protobuf' : /^application\/(?:[\w-]+\+)?(json|yaml)$/.exec(type)?.[1];
  if (syntax === undefined) throw unsupportedMediaType(['application/json', 'application/yaml', PROTOBUF]);
  try {
    const value =
      syntax === 'protobuf' ? decodeProtobuf(bytes) : parseText(bytes.toString(), syntax === 'yaml');
    if (isDeeperThan(value, DEPTH_MAX)) throw new Error(`it is nested more than ${DEPTH_MAX} levels deep`);
    return value;
  } catch (error) {
    if (error instanceof StatusError) throw error;
    throw badRequest(`the body of the request cannot be decoded: ${(error as Error).message}`);
  }
}
