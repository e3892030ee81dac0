/**
 * Clients that retry a change with an idempotency key until they know its outcome: through any manager, twice at once,
 * and again after the created object is gone. cluster-checks.ts verifies that it applied at most once.
 */
import { SwarmdError } from '../../src/base/errors.ts';
import type { Caller } from '../../src/model/access/caller.ts';
import type { ServiceView } from '../../src/model/api.ts';
import type { ServiceSpec } from '../../src/model/spec.ts';
import type { Dice } from './draws.ts';

/** How a client reaches the cluster. */
export interface Client {
  readonly dice: Dice;
  call<T>(method: string, params: unknown, caller?: Caller): Promise<T>;
  sleep(ms: number): Promise<void>;
}

const ATTEMPTS_MAX = 6;
const KEY_CHARACTERS = '0123456789abcdefghijklmnopqrstuvwxyz';
const KEY_LENGTH = 20;

/** Creates a service at most once; null if no attempt was acknowledged. */
export async function createOnce(client: Client, spec: ServiceSpec): Promise<ServiceView | null> {
  const { dice } = client;
  const key = Array.from(
    { length: KEY_LENGTH },
    () => KEY_CHARACTERS[dice.below(KEY_CHARACTERS.length)],
  ).join('');
  const params = { spec: { ...spec, labels: { ...spec.labels, once: key } }, once: key };
  const copies = dice.chance(300) ? 2 : 1;
  let created: ServiceView | null = null;
  for (let attempt = 0; attempt < ATTEMPTS_MAX && created === null; attempt++) {
    const calls = Array.from({ length: copies }, () => client.call<ServiceView>('service.create', params));
    for (const response of await Promise.allSettled(calls)) {
      if (response.status === 'fulfilled') created = response.value;
      else if (!(response.reason instanceof SwarmdError)) throw response.reason;
    }
    if (created === null) await client.sleep(dice.below(1_500));
  }
  return created;
}

/** Repeats the request that created `created`. If that service was removed since, it must not come back. */
export async function createAgain(client: Client, created: ServiceView): Promise<void> {
  const { spec } = created;
  await client.call('service.create', { spec, once: spec.labels['once'] });
}
