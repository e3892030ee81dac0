/** The flags `--privileged`, `--pull` and `--runtime`. A default is stored as an absent field, which every node can run. */
import { runtimeOf } from '../../stacks/compose/service/engine.ts';
import { compact } from '../../stacks/compose/yaml/reader.ts';
import type { ContainerSpec, TaskSpec } from '../../model/spec.ts';
import { UsageError } from '../command.ts';
import type { FlagReader } from './values.ts';

export function withEngineFlags(flags: FlagReader, container: ContainerSpec): ContainerSpec {
  const { privileged, pullPolicy, clearArgs, ...rest } = container;
  const policy = flags.text('pull') ?? pullPolicy;
  return {
    ...rest,
    ...compact({
      privileged: (flags.bool('privileged') ?? privileged) || undefined,
      pullPolicy: policy === 'default' ? undefined : policy,
      clearArgs: flags.has('args') ? undefined : clearArgs,
    }),
  };
}

/** Applies `--runtime` of `service update`. */
export function withEngineRuntime(flags: FlagReader, task: TaskSpec): TaskSpec {
  if (!flags.has('runtime')) return task;
  const { engineRuntime: _former, ...rest } = task;
  const runtimes = runtimeOf(flags.text('runtime'));
  if (runtimes.runtime !== task.runtime)
    throw new UsageError('--runtime cannot turn containers into processes or back; create another service');
  return { ...rest, ...runtimes };
}
