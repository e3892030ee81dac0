/**
 * Stores the values of a followed stack in one secret of that stack (ADR 161).
 * Invariants:
 * - Values never pass between an admin's source and a non-admin's. A non-admin could read an admin's values through
 *   another repository, and a non-admin's values could make an admin's source mount the host.
 * - A value is only dropped by a change that names it, and the last such change can be undone (ADR 174).
 */
import { Buffer } from 'node:buffer';
import { compact } from '../../../base/compact.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { failedPrecondition, invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { LEVEL_0_5 } from '../../../base/feature-level.ts';
import { isObject } from '../../../base/is-object.ts';
import { tryParseJson } from '../../../base/json.ts';
import type { Caller } from '../../../model/access/caller.ts';
import { SECRET_BYTES_MAX } from '../../../model/defaults.ts';
import { isSameRepository } from '../../../model/follow/git-names.ts';
import type { FollowedSource, SourceSpec } from '../../../model/follow/source.ts';
import {
  changeBetween,
  changeValues,
  NO_VALUES,
  replacedValues,
  type SourceValues,
  valueNames,
  type ValuesChange,
  type ValuesComparison,
  VALUES_BYTES_MAX,
  VALUES_LABEL,
  VALUES_MAX,
  valuesSecretName,
} from '../../../model/follow/values.ts';
import { newId, type SecretId } from '../../../model/ids.ts';
import { NEW_META } from '../../../model/meta.ts';
import { type Secret, STACK_LABEL } from '../../../model/objects.ts';
import { deployedFrom } from '../../../model/validation/methods/resources.ts';
import { parseValuesChange } from '../../../model/validation/source-values.ts';
import type { ApiContext } from '../../calls/context.ts';
import { requireFreeName } from '../../calls/lookup.ts';
import { required } from '../../calls/required.ts';
import type { Action } from '../../state/actions.ts';
import { clusterSupports, requireLevel } from '../../state/feature-levels.ts';
import { requireRoom } from '../../state/payload-length.ts';
import type { StateView } from '../../state/view.ts';

/** What the secret has beside the values, since feature level 10. */
interface History extends Pick<ValuesComparison, 'followed' | 'valueFiles' | 'valueDirectory'> {
  /** Undoes the last change that replaced or removed values. */
  readonly previous?: ValuesChange;
}

/** The rest of the secret is for its URL and its names of files. */
const WITH_PREVIOUS_BYTES_MAX = SECRET_BYTES_MAX - 32 * 1024;

const ownerOf = (by: Caller | undefined): string => (by === undefined ? 'admin' : 'deployer');

function secretOf(view: StateView, stack: string): Secret | undefined {
  const secret = view.byName('secret', valuesSecretName(stack));
  const labels = secret?.spec.labels ?? {};
  return labels[STACK_LABEL] === stack && VALUES_LABEL in labels ? secret : undefined;
}

/** The stack's values, whoever set them. They are validated again, because `secret create` can write the secret. */
export function keptValues(view: StateView, stack: string): SourceValues {
  const secret = secretOf(view, stack);
  if (secret === undefined) return NO_VALUES;
  try {
    const { values } = JSON.parse(Buffer.from(secret.spec.data, 'base64').toString()) as { values: unknown };
    return changeValues(NO_VALUES, required(parseValuesChange(values)));
  } catch {
    throw failedPrecondition(
      `secret ${secret.spec.name} does not contain a stack's values; run "swarmd stack unfollow ${stack}" and remove the secret`,
    );
  }
}

/** The values for the commits of a source that `by` set, which is undefined for an admin. */
export function storedValues(view: StateView, stack: string, by: Caller | undefined): SourceValues {
  const isOwn = secretOf(view, stack)?.spec.labels[VALUES_LABEL] === ownerOf(by);
  return isOwn ? keptValues(view, stack) : NO_VALUES;
}

/** `stack deploy --follow` uses no values, so `${PASSWORD:-secret}` would fall back to its default. */
export function requireNoValues(view: StateView, stack: string): void {
  if (deepEqual(keptValues(view, stack), NO_VALUES)) return;
  const unfollow = view.get('source', stack) === undefined ? '' : `swarmd stack unfollow ${stack} && `;
  throw failedPrecondition(
    `stack ${stack} keeps values, which only "swarmd up --follow" uses; to delete them: ${unfollow}swarmd secret rm ${valuesSecretName(stack)}`,
  );
}

function contentOf(view: StateView, stack: string): Readonly<Record<string, unknown>> {
  const content = tryParseJson(Buffer.from(secretOf(view, stack)?.spec.data ?? '', 'base64').toString());
  return isObject(content) ? content : {};
}

/** Like the values, it belongs to an admin's source or to a non-admin's. What is invalid counts as absent. */
function historyOf(view: StateView, stack: string, by: Caller | undefined): History {
  if (secretOf(view, stack)?.spec.labels[VALUES_LABEL] !== ownerOf(by)) return {};
  const { followed, valueFiles, valueDirectory, previous } = contentOf(view, stack);
  const changeIn = (value: unknown): ValuesChange | undefined => {
    const parsed = parseValuesChange(value);
    return parsed.ok ? parsed.value : undefined;
  };
  return compact({
    followed: deployedFrom.safeParse(followed).data,
    valueFiles: changeIn({ valueFiles })?.valueFiles,
    valueDirectory: changeIn({ valueDirectory })?.valueDirectory,
    previous: changeIn(previous),
  });
}

/** The repository that the values belong to. Undefined if there are none, not even previous values. */
function repositoryOfValues(view: StateView, stack: string): string | undefined {
  const { url, previous } = contentOf(view, stack);
  if (typeof url !== 'string') return undefined;
  return previous === undefined && deepEqual(keptValues(view, stack), NO_VALUES) ? undefined : url;
}

/** After `down`, an unrelated project may get the same name, as all those in `deploy/compose.yaml` do. */
export function requireOwnValues(view: StateView, stack: string, { url, project }: SourceSpec): void {
  if (project?.acceptChanges === true || view.get('source', stack) !== undefined) return;
  if (isSameRepository(repositoryOfValues(view, stack) ?? url, url)) return;
  throw failedPrecondition(
    [
      `stack ${stack} keeps the values of another repository; choose another name with -p`,
      'To use them for this repository, run "swarmd up --follow" with --accept-changes',
      `To delete them: swarmd secret rm ${valuesSecretName(stack)}`,
    ].join('. '),
  );
}

/** Changes whenever the values change. */
export function valuesVersion(view: StateView, stack: string): string {
  return secretOf(view, stack)?.id ?? '';
}

export interface NextValues extends SourceValues, Pick<History, 'valueFiles' | 'valueDirectory'> {}

/** The values after the change `given`, for a source that `by` sets. */
export function nextValues(
  view: StateView,
  stack: string,
  by: Caller | undefined,
  given: unknown = {},
): NextValues {
  const change = changeOf(view, stack, by, given);
  const values = changeValues(storedValues(view, stack, by), change);
  const kept = valueNames(keptValues(view, stack));
  const lost = (['variables', 'files'] as const).flatMap((kind) =>
    kept[kind].filter((name) => !Object.hasOwn(values[kind], name) && change[kind]?.[name] !== null),
  );
  if (lost.length > 0)
    throw failedPrecondition(
      `stack ${stack} keeps values for the source of ${by === undefined ? 'a non-admin' : 'an admin'}, which your source cannot use: ${lost.join(', ')}; give them again with -e and --secret-file`,
    );
  requireStorable(values);
  return { ...values, ...compact({ valueFiles: change.valueFiles, valueDirectory: change.valueDirectory }) };
}

/** The change, with the values that its `previous` stands for. */
function changeOf(view: StateView, stack: string, by: Caller | undefined, given: unknown): ValuesChange {
  const change = keepingNamed(view, storedValues(view, stack, by), required(parseValuesChange(given)));
  if (change.previous !== true) return change;
  requireLevel(view, LEVEL_0_5, 'bringing back replaced values');
  const { previous } = historyOf(view, stack, by);
  if (previous === undefined) throw new SwarmdError('NOT_FOUND', `stack ${stack} keeps no previous values`);
  return {
    ...previous,
    ...change,
    variables: { ...previous.variables, ...change.variables },
    files: { ...previous.files, ...change.files },
  };
}

/** A build must not lose a file because its next version came with `--env-file`, or from a command of 0.4.0. */
function keepingNamed(view: StateView, stored: SourceValues, change: ValuesChange): ValuesChange {
  const files = Object.entries(change.files ?? {}).map(([path, file]) => {
    if (file?.isNamed !== undefined) requireLevel(view, LEVEL_0_5, 'giving a file to builds');
    return [path, file && stored.files[path]?.isNamed === true ? { isNamed: true, ...file } : file] as const;
  });
  return { ...change, files: Object.fromEntries(files) };
}

/** If the values are not for a source that `by` sets, each counts as replaced, so that no guess is confirmed. */
export function compareValues(
  view: StateView,
  stack: string,
  by: Caller | undefined,
  given: unknown,
): ValuesComparison {
  const kept = keptValues(view, stack);
  const values = changeValues(storedValues(view, stack, by), changeOf(view, stack, by, given));
  const isOwn = deepEqual(kept, storedValues(view, stack, by));
  const { previous: _values, ...history } = historyOf(view, stack, by);
  return {
    replaced: replacedValues(kept, isOwn ? values : NO_VALUES),
    isRestorable: isOwn && fitTogether(values, changeBetween(values, kept)),
    ...history,
  };
}

function fitTogether(values: SourceValues, previous: ValuesChange): boolean {
  return Buffer.byteLength(JSON.stringify([values, previous])) <= WITH_PREVIOUS_BYTES_MAX;
}

/** A change that only adds values keeps the previous ones. */
function historyAfter(
  view: StateView,
  { id: stack, by, spec }: Pick<FollowedSource, 'id' | 'by' | 'spec'>,
  { valueFiles, valueDirectory, ...values }: NextValues,
): History {
  if (!clusterSupports(view, 'followedValues')) return {};
  const [former, stored] = [historyOf(view, stack, by), storedValues(view, stack, by)];
  const { branch, tag, composeFiles, envFiles } = spec;
  const previous =
    replacedValues(stored, values).length === 0
      ? former.previous
      : {
          ...changeBetween(values, stored),
          ...compact({ valueFiles: former.valueFiles, valueDirectory: former.valueDirectory }),
        };
  return compact({
    followed: { ref: { branch, tag }, composeFiles, envFiles },
    valueFiles: valueFiles ?? former.valueFiles,
    valueDirectory: valueDirectory ?? former.valueDirectory,
    previous: previous && fitTogether(values, previous) ? previous : undefined,
  });
}

function requireStorable({ variables, files }: SourceValues): void {
  const sizes = [
    ...Object.entries(variables).map((pair) => Buffer.byteLength(JSON.stringify(pair))),
    ...Object.entries(files).map(
      ([path, { data }]) => Buffer.byteLength(JSON.stringify(path)) + Buffer.byteLength(data, 'base64'),
    ),
  ];
  if (sizes.length > VALUES_MAX || sizes.reduce((sum, size) => sum + size, 0) > VALUES_BYTES_MAX)
    throw new SwarmdError(
      'RESOURCE_EXHAUSTED',
      `a stack keeps at most ${VALUES_MAX} values of ${VALUES_BYTES_MAX / 1024} KiB in all; commit large files, or use an external secret`,
    );
  // In this order, what lies in a directory comes right after it.
  const paths = Object.keys(files)
    .map((path) => `${path}/`)
    .sort();
  const parent = paths.find((path, index) => paths[index + 1]?.startsWith(path));
  if (parent !== undefined)
    throw invalidArgument(`${parent.slice(0, -1)} cannot be both a file and a directory; remove one of them`);
}

/** The actions that store the result of {@link nextValues}; none if nothing changes. */
export function valueActions(
  { view, random }: Pick<ApiContext, 'view' | 'random'>,
  { id: stack, by, spec }: Pick<FollowedSource, 'id' | 'by' | 'spec'>,
  next: NextValues,
): Action[] {
  const former = secretOf(view, stack);
  const values = { variables: next.variables, files: next.files };
  const history = historyAfter(view, { id: stack, spec, ...compact({ by }) }, next);
  const labels = { [STACK_LABEL]: stack, [VALUES_LABEL]: ownerOf(by) };
  const formerUrl = repositoryOfValues(view, stack) ?? spec.url;
  // Another repository's first commit may still be refused.
  const url = spec.project?.acceptChanges === true ? spec.url : formerUrl;
  if (
    deepEqual(values, keptValues(view, stack)) &&
    deepEqual(former?.spec.labels ?? labels, labels) &&
    (former === undefined || deepEqual(history, historyOf(view, stack, by))) &&
    url === formerUrl
  )
    return [];
  if (former === undefined) requireFreeName(view, 'secret', valuesSecretName(stack));
  // The salt keeps `secret.update` from confirming a guess. With two lines, the secret is invalid as
  // credentials for git, which the leader would send to a server.
  const text = `{"salt":"${newId(random)}",\n${JSON.stringify({ url, values, ...history }).slice(1)}`;
  const data = Buffer.from(text).toString('base64');
  requireRoom(view, data.length - (former?.spec.data.length ?? 0));
  const secret = { name: valuesSecretName(stack), labels, data };
  return [
    ...(former === undefined
      ? []
      : [{ kind: 'delete', table: 'secret', id: former.id, expect: former.meta.version } as const]),
    {
      kind: 'create',
      table: 'secret',
      object: { id: newId(random) as SecretId, meta: NEW_META, spec: secret },
    },
  ];
}
