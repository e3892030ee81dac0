/** What is being edited, and how opened files join it. */
import { decodeText, withLineFeeds } from '../../../../../base/text-file.ts';
import type { StackSource } from '../../../../../stacks/compose/load-stack.ts';

/** An attachment of this name is read like `--env-file`. */
export const ENV_FILE = '.env';
/** Replaces the content of a secret in a stored draft. */
export const NOT_KEPT = '<secret not kept>';

export interface Attachment {
  readonly file: string;
  readonly content: Uint8Array;
}

export interface Project {
  /** Empty to use the `name` of a compose file. */
  readonly name: string;
  /** The files of `-c`. */
  readonly sources: readonly StackSource[];
  /** The files that they name. */
  readonly attachments: readonly Attachment[];
  readonly variables: Readonly<Record<string, string>>;
  readonly profiles: string;
}

/** The state of a stack that its editor has seen, and so may replace. */
export interface Base {
  readonly stack: string;
  readonly revision: number;
}

export interface Draft extends Project {
  /** Null for a stack that is not expected to exist. */
  readonly base: Base | null;
  /** What the export could not express. */
  readonly warnings: readonly string[];
  /** The variables and attachments that are known to have no part in a secret. */
  readonly plain: { readonly variables: readonly string[]; readonly files: readonly string[] };
}

export const EMPTY_DRAFT: Draft = {
  name: '',
  sources: [{ file: 'stack.yml', text: '' }],
  attachments: [],
  variables: {},
  profiles: '',
  base: null,
  warnings: [],
  plain: { variables: [], files: [] },
};

export function attachmentFor(attachments: readonly Attachment[], path: string): Attachment | undefined {
  return attachments.find(({ file }) => file === path);
}

const baseName = (path: string): string => path.slice(path.lastIndexOf('/') + 1);
const isComposeName = ({ file }: Attachment): boolean => /compose.*\.ya?ml$/i.test(file);

/** Attaches a file, which counts as secret until the next check. */
export function withAttachment(draft: Draft, attachment: Attachment): Draft {
  return {
    ...draft,
    attachments: [...draft.attachments.filter(({ file }) => file !== attachment.file), attachment],
    plain: { ...draft.plain, files: draft.plain.files.filter((file) => file !== attachment.file) },
  };
}

/**
 * Adds opened files. One that has the name of exactly one `wanted` path is attached there. Other YAML and JSON files are
 * stack files, unless they come with a compose file.
 */
export function withOpened(draft: Draft, opened: readonly Attachment[], wanted: readonly string[]): Draft {
  const hasCompose = opened.some(isComposeName);
  const isOverride = ({ file }: Attachment): number => Number(file.includes('override'));
  let next = draft;
  for (const one of opened.toSorted((a, b) => isOverride(a) - isOverride(b) || (a.file < b.file ? -1 : 1))) {
    const { file, content } = one;
    const paths = wanted.filter((path) => baseName(path) === file);
    const isSource =
      paths.length === 0 && (hasCompose ? isComposeName(one) : /\.(?:ya?ml|json)$/i.test(file));
    if (!isSource) {
      const [path = file] = paths.length === 1 && file !== ENV_FILE ? paths : [];
      next = withAttachment(next, { file: path, content });
      continue;
    }
    const source = { file, text: withLineFeeds(decodeText(content)) };
    const kept = next.sources.filter(({ text }) => text.trim() !== '');
    const at = kept.findIndex((other) => other.file === file);
    next = { ...next, sources: at < 0 ? [...kept, source] : kept.with(at, source) };
  }
  return next;
}

/** Moves attachments that were opened by their name alone to the one path that asks for that name. */
export function withPlacedAttachments(draft: Draft, wanted: readonly string[]): Draft {
  const loose = draft.attachments.filter(({ file }) => file !== ENV_FILE && !wanted.includes(file));
  return loose.reduce((next, { file, content }) => {
    const [path, other] = wanted.filter(
      (one) => baseName(one) === file && !attachmentFor(next.attachments, one),
    );
    if (path === undefined || other !== undefined) return next;
    const attachments = next.attachments.filter((one) => one.file !== file);
    return withAttachment({ ...next, attachments }, { file: path, content });
  }, draft);
}
