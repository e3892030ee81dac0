/** Serves `hideSecrets` of `service.logs`. Only managers know the values of all secrets of a task. */
import { stripVTControlCharacters } from 'node:util';
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import { type Caller, includesRole } from '../../../model/access/caller.ts';
import { isCommonWord } from '../../../model/access/masks.ts';
import { indexValues, type ValueIndex, withoutValues } from '../../../model/access/value-search.ts';
import type { ServiceLogBatch } from '../../../model/api.ts';
import { quotableSecretIdsOf } from '../../../model/file-references.ts';
import type { SecretSpec } from '../../../model/spec.ts';
import type { StateView } from '../../state/view.ts';

const indexes = new WeakMap<SecretSpec, ValueIndex>();

function secretsOf(view: StateView, taskId: string): ValueIndex[] {
  const task = view.get('task', taskId);
  if (task === undefined) throw failedPrecondition('the task was removed, so its secrets cannot be hidden');
  return quotableSecretIdsOf(task.spec).map((id) => {
    const spec = view.get('secret', id)?.spec;
    if (spec === undefined)
      throw failedPrecondition('a secret of the task was removed, so it cannot be hidden');
    return indexes.getOrInsertComputed(spec, () =>
      indexValues([Buffer.from(spec.data, 'base64').toString()]),
    );
  });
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
  for await (const batch of batches) {
    if (batch.kind !== 'lines') {
      yield batch;
      continue;
    }
    const secrets = secretsOf(state.store, batch.taskId);
    const records = batch.records.map((record) => ({
      ...record,
      line: withoutValues(stripVTControlCharacters(record.line), secrets, { isKnown: isCommonWord }),
    }));
    yield { ...batch, records };
  }
}
