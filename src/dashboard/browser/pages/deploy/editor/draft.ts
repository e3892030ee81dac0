/** What is being edited, and how opened files join it. */
import { decodeText, withLineFeeds } from '../../../../../base/text-file.ts';
import type { Service } from '../../../../../model/objects.ts';
import { isOfProject } from '../../../../../model/stack/project.ts';
import type { StackSource } from '../../../../../stacks/compose/load-stack.ts';

/** An attachment of this name is read like `--env-file`. */
export const ENV_FILE = '.env';
/** Replaces the content of a secret in a stored draft. */
export const NOT_KEPT = '<secret not kept>';

export interface Attachment {
  readonly file: string;
  readonly content: Uint8Array;
}

/** How a compose file is read: as by `up`, or as by `stack deploy`. */
export type Meaning = 'project' | 'swarm';

/** That of a deployed stack; undefined if it has no services. */
export function meaningOf(services: readonly Pick<Service, 'spec'>[]): Meaning | undefined {
  if (services.length === 0) return undefined;
  return services.some(({ spec }) => isOfProject(spec)) ? 'project' : 'swarm';
}

export interface Project {
  readonly meaning: Meaning;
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
  /** The binds for which files were added. A reload loses the files, and must not make the binds empty. */
  readonly filled: readonly string[];
  /** What the export could not express. */
  readonly warnings: readonly string[];
  /** The variables and attachments that are known to have no part in a secret. */
  readonly plain: { readonly variables: readonly string[]; readonly files: readonly string[] };
}

export const EMPTY_DRAFT: Draft = {
  meaning: 'project',
  name: '',
  sources: [{ file: 'stack.yml', text: '' }],
  attachments: [],
  variables: {},
  profiles: '',
  base: null,
  filled: [],
  warnings: [],
  plain: { variables: [], files: [] },
};

export function attachmentFor(attachments: readonly Attachment[], path: string): Attachment | undefined {
  return attachments.find(({ file }) => file === path);
}

/** The file of a bind, or the files in its directory. */
export function attachmentsIn(attachments: readonly Attachment[], path: string): Attachment[] {
  return attachments.filter(({ file }) => path === '.' || `${file}/`.startsWith(`${path}/`));
}

/** Replaces the file at `path`, or all files below it. The names in `added` start from there; '' is the path itself. */
export function withFilesAt(draft: Draft, path: string, added: readonly Attachment[]): Draft {
  const former = new Set(attachmentsIn(draft.attachments, path).map(({ file }) => file));
  const placed = added.map(({ file, content }) => ({
    file: [path, file].filter((part) => part !== '' && part !== '.').join('/'),
    content,
  }));
  const changed = former.union(new Set(placed.map(({ file }) => file)));
  return {
    ...draft,
    attachments: [...draft.attachments.filter(({ file }) => !former.has(file)), ...placed],
    filled: draft.filled.filter((one) => one !== path),
    // A new file counts as secret until the next check.
    plain: { ...draft.plain, files: draft.plain.files.filter((file) => !changed.has(file)) },
  };
}

/** Records the binds that have files. */
export function withFilled(draft: Draft, binds: readonly string[]): Draft {
  const added = binds.filter(
    (path) => !draft.filled.includes(path) && attachmentsIn(draft.attachments, path).length > 0,
  );
  return added.length === 0 ? draft : { ...draft, filled: [...draft.filled, ...added] };
}

const baseName = (path: string): string => path.slice(path.lastIndexOf('/') + 1);
const isComposeName = ({ file }: Attachment): boolean => /compose.*\.ya?ml$/i.test(file);

function withAttachment(draft: Draft, { file, content }: Attachment): Draft {
  return withFilesAt(draft, file, [{ file: '', content }]);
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
  const loose = draft.attachments.filter(
    ({ file }) => file !== ENV_FILE && !wanted.includes(file) && !wanted.includes('.'),
  );
  return loose.reduce((next, { file, content }) => {
    const [path, other] = wanted.filter(
      (one) => baseName(one) === file && attachmentsIn(next.attachments, one).length === 0,
    );
    if (path === undefined || other !== undefined) return next;
    const attachments = next.attachments.filter((one) => one.file !== file);
    return withAttachment({ ...next, attachments }, { file: path, content });
  }, draft);
}
