/** A draft as the browser stores it: without the contents of secrets. */
import { yamlLanguage } from '@codemirror/lang-yaml';
import { type Draft, EMPTY_DRAFT, NOT_KEPT } from './draft.ts';

type Node = ReturnType<typeof yamlLanguage.parser.parse>['topNode'];

interface StoredDraft extends Omit<Draft, 'attachments' | 'meaning'> {
  readonly meaning?: Draft['meaning'];
  /** Each character of `bytes` is a byte. */
  readonly attachments: readonly { readonly file: string; readonly bytes: string }[];
}

export function storedDraft(draft: Draft): StoredDraft {
  const { sources, variables, attachments, plain } = draft;
  return {
    ...draft,
    sources: sources.map(({ file, text }) => ({ file, text: withoutSecrets(text) })),
    variables: Object.fromEntries(
      Object.entries(variables).filter(([name]) => plain.variables.includes(name)),
    ),
    attachments: attachments
      .filter(({ file }) => plain.files.includes(file))
      .map(({ file, content }) => ({
        file,
        bytes: Array.from(content, (byte) => String.fromCharCode(byte)).join(''),
      })),
  };
}

export function restoredDraft(stored: unknown): Draft {
  const { attachments, ...rest } = stored as StoredDraft;
  const contentOf = (bytes: string): Uint8Array => Uint8Array.from(bytes, (byte) => byte.charCodeAt(0));
  return {
    // The tab may have a draft of an earlier version. Up to 0.3, every draft had Swarm's meaning.
    ...EMPTY_DRAFT,
    ...rest,
    meaning: rest.meaning ?? 'swarm',
    attachments: attachments.map(({ file, bytes }) => ({ file, content: contentOf(bytes) })),
  };
}

/** Replaces the inline secrets of compose files and Kubernetes manifests. The editor's parser also reads broken text. */
export function withoutSecrets(text: string): string {
  const mayHaveSecret = (document: string): boolean =>
    (/\bsecrets\b/.test(document) && /content|x-base64/.test(document)) || /\bSecret\b/.test(document);
  return text
    .split(/^(?=---)/m)
    .map((document) => (mayHaveSecret(document) ? redacted(document) : document))
    .join('');
}

function redacted(text: string): string {
  const source = (node: Node | null | undefined): string =>
    node ? text.slice(node.from, node.to).replace(/^["']|["']$/g, '') : '';
  const keyOf = (pair: Node | null): string => source(pair?.getChild('Key'));
  const outer = (pair: Node | null): Node | null => {
    let node = pair?.parent ?? null;
    while (node !== null && node.name !== 'Pair') node = node.parent;
    return node;
  };
  const isOfSecret = (pair: Node | null): boolean =>
    pair?.parent
      ?.getChildren('Pair')
      .some((one) => keyOf(one) === 'kind' && source(one.lastChild) === 'Secret') === true;
  const isSecret = (pair: Node): boolean =>
    (['content', 'x-base64'].includes(keyOf(pair)) && keyOf(outer(outer(pair))) === 'secrets') ||
    (['data', 'stringData'].includes(keyOf(outer(pair))) && isOfSecret(outer(pair)));
  let [kept, end] = ['', 0];
  yamlLanguage.parser.parse(text).iterate({
    enter({ name, node }) {
      if (name !== 'Pair' || !isSecret(node)) return true;
      const value = node.getChild(':')?.nextSibling;
      // A lone variable is no secret; its value is.
      if (!value || /^(?:\$\{\w+\}|\$\{?[A-Z_]+\}?)?$/.test(source(value))) return false;
      kept += `${text.slice(end, value.from)}"${NOT_KEPT}"`;
      end = value.from + text.slice(value.from, node.to).trimEnd().length;
      return false;
    },
  });
  return kept + text.slice(end);
}
