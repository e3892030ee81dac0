/** The settings with which a member starts its consensus thread. */
import { join } from 'node:path';
import { CONSENSUS_PORT } from '../model/doctor.ts';
import { defaultPort } from '../rpc/address.ts';
import type { IdentityStore } from '../membership/identity/identity-store.ts';
import { logKeysOf } from '../membership/identity/key-file.ts';
import type { SteadyClock } from '../system/steady-clock.ts';
import type { ConsensusSettings } from '../raft/thread/messages.ts';

export function logDirectoryOf(dataDir: string): string {
  return join(dataDir, 'raft');
}

export function consensusSettings(
  dataDir: string,
  { identity, credentials, lock }: IdentityStore,
  clock: SteadyClock,
  options: ConsensusSettings['options'],
): ConsensusSettings {
  const { host, port } = identity.listen;
  return {
    directory: logDirectoryOf(dataDir),
    options,
    host,
    ports: port === defaultPort ? [CONSENSUS_PORT, 0] : [0],
    credentials,
    keys: logKeysOf(lock),
    steady: clock.state(),
  };
}
