/**
 * The interface for changing the kernel's network configuration. `netlink/executor.ts` and `iproute/executor.ts`
 * implement it, with the same effects and the same failure codes.
 */
import { SwarmdError } from '../../base/errors.ts';
import type { KernelOperation } from '../plan/operations.ts';

/** An operation that the kernel or a tool rejected. */
export interface OperationFailure {
  /** ENOENT and ESRCH: the entry does not exist. ENODEV: its device does not. */
  readonly code: 'EEXIST' | 'ENOENT' | 'ESRCH' | 'ENODEV' | 'OTHER';
  readonly message: string;
}

export interface KernelExecutor {
  /**
   * Attempts every operation in order, continuing after failures, and resolves with the failures. Rejects with
   * NOT_FOUND, TIMEOUT or CANCELLED if a tool could not be run to completion.
   */
  execute(operations: readonly KernelOperation[], signal: AbortSignal): Promise<readonly OperationFailure[]>;
}

/** Throws RUNTIME if there are any failures. */
export function throwIfFailed(failures: readonly OperationFailure[]): void {
  if (failures.length === 0) return;
  const messages = new Set(failures.map(({ message }) => message));
  throw new SwarmdError('RUNTIME', [...messages].join('; ').slice(0, 2_000));
}
