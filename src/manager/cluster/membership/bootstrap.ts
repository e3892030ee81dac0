/** Commits the first entry of a new cluster. */
import { SwarmdError } from '../../../base/errors.ts';
import type { RaftStatus } from '../../../raft/types.ts';
import type { Action, Proposer } from '../../state/actions.ts';

/** Time for a new cluster's only voter to elect itself and commit the first entry. */
const BOOTSTRAP_MS = 30_000;

export interface BootstrapDependencies {
  readonly proposer: Proposer;
  status(): RaftStatus;
  /** Resolves when the status may have changed, or the signal aborts. */
  changed(signal: AbortSignal): Promise<unknown>;
}

export async function bootstrap(actions: readonly Action[], raft: BootstrapDependencies): Promise<void> {
  const signal = AbortSignal.timeout(BOOTSTRAP_MS);
  // The only voter elects itself at once.
  while (raft.status().role !== 'leader') {
    if (signal.aborted)
      throw new SwarmdError('TIMEOUT', 'the new cluster elected no leader; check the log and try again');
    await raft.changed(signal);
  }
  const result = await raft.proposer.propose(actions, signal);
  if (result.kind !== 'applied') {
    throw new SwarmdError('INTERNAL', `the new cluster's first entry was not committed (${result.kind})`);
  }
}
