/** Applies the steps of a network plan through the engine and the kernel executor. */
import { errorMessage, failedPrecondition, hasCode, SwarmdError, toSwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { CommandRunner } from './kernel/commands.ts';
import { type KernelExecutor, throwIfFailed } from './kernel/executor.ts';
import type { EngineNetworks } from '../model/network/engine-networks.ts';
import { ENGINE_CHAINS } from './plan/engine-rules.ts';
import type { NetworkStep } from './plan/types.ts';

export interface StepDependencies {
  readonly engine: EngineNetworks | null;
  readonly commands: CommandRunner;
  readonly executor: KernelExecutor;
  readonly logger: Logger;
}

type Step<K extends NetworkStep['kind']> = Extract<NetworkStep, { readonly kind: K }>;

/**
 * Applies the steps in order until `signal` aborts. Resolves with each network's first failure, which skips its other
 * steps.
 */
export async function applySteps(
  steps: readonly NetworkStep[],
  deps: StepDependencies,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, SwarmdError>> {
  const failures = new Map<string, SwarmdError>();
  for (const step of steps) {
    if (signal.aborted) break;
    if (step.networkId !== '' && failures.has(step.networkId)) continue;
    try {
      await applyStep(step, deps, signal);
    } catch (error) {
      if (step.kind === 'kernel' && step.optional === true) logIgnored(error, deps);
      else failures.set(step.networkId, toSwarmdError(error, 'RUNTIME'));
    }
  }
  return failures;
}

async function applyStep(step: NetworkStep, deps: StepDependencies, signal: AbortSignal): Promise<void> {
  switch (step.kind) {
    case 'create-network':
      return await createNetwork(step, deps, signal);
    case 'remove-network':
      return await removeNetwork(step, deps, signal);
    case 'kernel':
      return throwIfFailed(await deps.executor.execute(step.operations, signal));
    case 'blocked':
      throw failedPrecondition(step.message);
  }
}

/** Deletes the bridge that a failing engine may leave behind, which would block the subnet on this node forever. */
async function createNetwork(
  { spec, isBridgeNew }: Step<'create-network'>,
  { engine, commands, executor, logger }: StepDependencies,
  signal: AbortSignal,
): Promise<void> {
  try {
    await engine?.create(spec, signal).catch(async (error: unknown) => {
      if (!/No chain\/target\/match by that name/.test(errorMessage(error))) throw error;
      await createEngineChains(
        spec.subnet6 === undefined ? ['iptables'] : ['iptables', 'ip6tables'],
        commands,
        signal,
      );
      await engine.create(spec, signal);
    });
  } catch (error) {
    // After a timeout the engine may still be creating the network.
    const isRejected = hasCode(error, 'RUNTIME');
    if (isRejected && isBridgeNew)
      await executor.execute([{ kind: 'delete-link', device: spec.bridge }], signal);
    throw error;
  }
  logger.info('task network created', { network: spec.name, subnet: spec.subnet });
}

/** For a firewall that was flushed before this daemon could save the engine's rules. A chain that exists is left as it is. */
async function createEngineChains(
  tools: readonly string[],
  commands: CommandRunner,
  signal: AbortSignal,
): Promise<void> {
  for (const tool of tools) {
    for (const [table, chain] of ENGINE_CHAINS)
      await commands([tool, '-w', '5', '-t', table, '-N', chain], { signal });
  }
}

async function removeNetwork(
  { engineId, name, devices }: Step<'remove-network'>,
  deps: StepDependencies,
  signal: AbortSignal,
): Promise<void> {
  if ((await deps.engine?.remove(engineId, signal)) === 'in-use') {
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      `the engine network ${name} is still used by a container; remove the container to free it`,
      { details: { network: name, inUse: true } },
    );
  }
  deps.logger.info('task network removed', { network: name });
  for (const device of devices) {
    await deps.executor
      .execute([{ kind: 'delete-link', device }], signal)
      .then(throwIfFailed)
      .catch((error: unknown) => logIgnored(error, deps));
  }
}

function logIgnored(error: unknown, { logger }: StepDependencies): void {
  logger.debug('an optional network operation failed', { error: errorMessage(error) });
}
