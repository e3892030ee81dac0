/** Serves `hideSecrets` of `service.logs`. Only managers know the values of all secrets of a task. */
import { stripVTControlCharacters } from 'node:util';
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import { type Caller, includesRole } from '../../../model/access/caller.ts';
import { LogMasker } from '../../../model/access/log-masker.ts';
import { indexValues, type ValueIndex } from '../../../model/access/value-search.ts';
import type { ServiceLogBatch } from '../../../model/api.ts';
import { quotableSecretIdsOf } from '../../../model/file-references.ts';
import type { SecretSpec, TaskSpec } from '../../../model/spec.ts';
import type { StateView } from '../../state/view.ts';
import { isSent, mountedSpecs, sentCredentials } from '../../access/sent-credentials.ts';

const indexes = new WeakMap<SecretSpec, ValueIndex>();
const sentIndexes = new WeakMap<TaskSpec, Promise<ValueIndex>>();

async function secretsOf(view: StateView, taskId: string): Promise<ValueIndex[]> {
  const task = view.get('task', taskId);
  if (task === undefined) throw failedPrecondition('the task was removed, so its secrets cannot be hidden');
  const specs = mountedSpecs(view, task);
  if (specs === null)
    throw failedPrecondition('a task whose volumes it used was removed, so their files cannot be hidden');
  const specOf = (id: string): SecretSpec => {
    const spec = view.get('secret', id)?.spec;
    if (spec === undefined)
      throw failedPrecondition('a secret of the task was removed, so it cannot be hidden');
    return spec;
  };
  return [
    ...quotableSecretIdsOf(task.spec)
      .filter((id) => !isSent(specOf(id)))
      .map((id) =>
        indexes.getOrInsertComputed(specOf(id), () =>
          indexValues([Buffer.from(specOf(id).data, 'base64').toString()]),
        ),
      ),
    ...(await Promise.all(
      specs.map((spec) => sentIndexes.getOrInsertComputed(spec, () => sentCredentials(spec, specOf))),
    )),
  ];
}

/** The batches without the values of their tasks' secrets, and without the escape sequences that could split one. */
export async function* withoutSecrets(
  batches: AsyncIterable<ServiceLogBatch>,
  state: { readonly store: StateView },
  { role }: Pick<Caller, 'role'>,
): AsyncGenerator<ServiceLogBatch> {
  // A mask would confirm a guess that a viewer has made the task log. A deployer's tasks can read the secret anyway.
  if (!includesRole(role, 'deployer'))
    throw new SwarmdError('PERMISSION_DENIED', 'hiding secrets in logs needs the role deployer');
  const tasks = new Map<string, { masker: LogMasker; last: Extract<ServiceLogBatch, { kind: 'lines' }> }>();
  for await (const batch of batches) {
    if (batch.kind !== 'lines') {
      yield batch;
      continue;
    }
    const masker =
      tasks.get(batch.taskId)?.masker ??
      new LogMasker(await secretsOf(state.store, batch.taskId), stripVTControlCharacters);
    tasks.set(batch.taskId, { masker, last: { ...batch, records: [] } });
    yield { ...batch, records: masker.push(batch.records) };
  }
  for (const { masker, last } of tasks.values()) {
    const records = masker.flush();
    if (records.length > 0) yield { ...last, records };
  }
}
