/**
 * Guards the first commit of a stack that already runs (ADR 161). `up` may have had a `.env`, an override file
 * or variables that the repository lacks, and `${PASSWORD:-secret}` would then fall back without any error.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { failedPrecondition } from '../../../base/errors.ts';
import type { FollowedSource } from '../../../model/follow/source.ts';
import { containersOf } from '../../../model/pod.ts';
import type { SecretSpec, ServiceSpec } from '../../../model/spec.ts';
import type { StackDefinition } from '../../../model/stack/definition.ts';
import { isSentTo } from '../../../model/stack/sent-files.ts';
import { fileKinds, type FileKind } from '../../../stacks/plan/file-versions.ts';
import type { StateView } from '../../state/view.ts';

const SHOWN_MAX = 10;

type FindFile = (kind: FileKind, name: string) => SecretSpec | undefined;

/** Throws FAILED_PRECONDITION if a project's first commit would change or drop a value of a deployed service. */
export function requireSameValues(
  view: StateView,
  { id: stack, spec: { project } }: Pick<FollowedSource, 'id' | 'spec'>,
  definition: StackDefinition | null,
): void {
  if (project === undefined || project.acceptChanges === true || definition === null) return;
  if ((view.get('source', stack)?.applied.id ?? '') !== '') return;
  const declared = new Map(
    fileKinds.flatMap((kind) => definition[`${kind}s`].map((one) => [`${kind} ${one.name}`, one])),
  );
  const stored: FindFile = (kind, name) => view.byName(kind, name)?.spec;
  const planned: FindFile = (kind, name) => declared.get(`${kind} ${name}`) ?? stored(kind, name);
  const lines = definition.services.flatMap((spec) => {
    const deployed = view.byName('service', spec.name);
    if (deployed === undefined || deployed.pendingDelete) return [];
    const next = settingsOf(stack, spec, planned);
    const changed = [...settingsOf(stack, deployed.spec, stored)]
      .filter(([name, value]) => !deepEqual(next.get(name), value))
      .map(([name]) => name)
      // The planner turns relative binds into copies, and guards their data itself.
      .filter((name) => next.has(name) || !name.startsWith('bind at '));
    const more = changed.length > SHOWN_MAX ? ` and ${changed.length - SHOWN_MAX} more` : '';
    return changed.length === 0 ? [] : `${spec.name}: ${changed.slice(0, SHOWN_MAX).join(', ')}${more}`;
  });
  if (lines.length === 0) return;
  throw failedPrecondition(
    [
      'it would change settings that may have come from outside git:',
      ...lines.slice(0, SHOWN_MAX),
      `to keep them, send your values: swarmd stack values ${stack} --env-file .env`,
      'to change them, repeat "swarmd up --follow" with --accept-changes',
    ].join('\n'),
  );
}

/** The settings that carry passwords, choose a version or name data, by their descriptions. */
function settingsOf(stack: string, { task }: ServiceSpec, find: FindFile): Map<string, unknown> {
  const settings = new Map<string, unknown>();
  for (const [index, container] of containersOf(task).entries()) {
    const set = (name: string, value: unknown): unknown =>
      settings.set(container === task.container ? name : `${name} of container ${index + 1}`, value);
    for (const entry of container.env)
      if (entry.includes('=')) set(`variable ${entry.split('=', 1)[0]}`, entry);
    set('command', [container.command, container.args]);
    set('image', container.image.replace(/(?::latest)?(?:@.*)?$/, ''));
    for (const { type, source, target } of container.mounts)
      if (source?.includes('{{') === false) set(`${type} at ${target}`, source);
    for (const kind of fileKinds)
      for (const { name, file } of container[`${kind}s`]) {
        const found = find(kind, name);
        if (found !== undefined && !isSentTo(stack, found)) set(`${kind} ${file?.name ?? name}`, found.data);
      }
  }
  return settings;
}
