/** What the forms of a followed stack send, and the commands that do the same. */
import { invalidArgument } from '../../../../base/errors.ts';
import { SOURCE_INTERVAL_MS, type SourceSpec } from '../../../../model/follow/source.ts';
import type { ValueNames, ValuesChange } from '../../../../model/follow/values.ts';
import type { Attachment } from '../deploy/editor/draft.ts';
import { base64Of } from '../resources/content.ts';

export interface FollowForm {
  readonly url: string;
  readonly name: string;
  readonly branch: string;
  readonly tag: string;
  readonly allowForcePush: boolean;
  /** Both are separated by commas. */
  readonly files: string;
  readonly profiles: string;
  readonly credentials: string;
  readonly backup: boolean;
  readonly traefikLabels: boolean;
  readonly acceptChanges: boolean;
}

export const EMPTY_FORM: FollowForm = {
  url: '',
  name: '',
  branch: '',
  tag: '',
  allowForcePush: false,
  files: '',
  profiles: '',
  credentials: '',
  backup: false,
  traefikLabels: false,
  acceptChanges: false,
};

export interface ValuesForm {
  /** Lines as in a `.env` file. */
  readonly text: string;
  readonly files: readonly Attachment[];
  readonly removed: ValueNames;
}

export const NO_CHANGE: ValuesForm = { text: '', files: [], removed: { variables: [], files: [] } };

/** A browser does not tell a file's mode. With this one, a container's user can read it. */
const FILE_MODE = 0o644;

const listOf = (text: string): string[] => text.split(',').flatMap((one) => one.trim() || []);
const each = (flag: string, values: readonly string[]): string[] =>
  values.flatMap((value) => (value === '' ? [] : [flag, value]));

export function specOf(form: FollowForm): SourceSpec {
  return {
    url: form.url.trim(),
    branch: form.branch.trim(),
    tag: form.tag.trim(),
    ...(form.allowForcePush && { allowForcePush: true }),
    composeFiles: listOf(form.files),
    envFiles: [],
    profiles: listOf(form.profiles),
    intervalMs: SOURCE_INTERVAL_MS,
    credentials: form.credentials.trim(),
    prune: false,
    strict: false,
    resolveImage: 'changed',
    project: {
      backup: form.backup,
      traefikLabels: form.traefikLabels,
      ...(form.acceptChanges && { acceptChanges: true }),
    },
  };
}

export function followCommand(form: FollowForm, values: ValuesForm): string[] {
  const { url, branch, tag, composeFiles, profiles, credentials } = specOf(form);
  return [
    ...['up', '--follow', url || 'URL'],
    ...each('-p', [form.name.trim()]),
    ...each('--branch', [branch]),
    ...each('--tag', [tag]),
    ...(form.allowForcePush ? ['--allow-force-push'] : []),
    ...each('-f', composeFiles),
    ...each('--profile', profiles),
    ...each('--git-credentials', [credentials]),
    ...valueFlags(values),
    ...(form.backup ? ['--backup'] : []),
    ...(form.traefikLabels ? ['--traefik-labels'] : []),
    ...(form.acceptChanges ? ['--accept-changes'] : []),
  ];
}

/** They contain no value. Empty if the form changes nothing. */
export function valueFlags({ text, files, removed }: ValuesForm): string[] {
  return [
    ...(text.trim() === '' ? [] : ['--env-file', 'FILE']),
    ...files.flatMap(({ file }) => ['--secret-file', file]),
    ...each('--rm', [...removed.variables, ...removed.files]),
  ];
}

/** @param variables those of the form's text. A new value wins over a removal. */
export function changeOf(
  { files, removed }: ValuesForm,
  variables: Readonly<Record<string, string>>,
): ValuesChange {
  const without = (names: readonly string[]): Record<string, null> =>
    Object.fromEntries(names.map((name) => [name, null]));
  const added = files.map(
    ({ file, content }) =>
      [file.trim().replace(/^\.\//, ''), { data: base64Of(content), mode: FILE_MODE }] as const,
  );
  const twice = added.find(([path], at) => added.findIndex(([other]) => other === path) < at);
  if (twice !== undefined) throw invalidArgument(`two secret files have the path ${twice[0]}`);
  return {
    variables: { ...without(removed.variables), ...variables },
    files: { ...without(removed.files), ...Object.fromEntries(added) },
  };
}
