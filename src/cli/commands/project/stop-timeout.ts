/** The flag `-t` of `up`, `down`, `stop` and `restart`. */
import type { ServiceView } from '../../../model/api.ts';
import type { Labels } from '../../../model/meta.ts';
import { stopTimeoutLabels } from '../../../model/stack/stop-timeout.ts';
import { isLive } from '../../../model/task-state.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import { UsageError } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { changeService, withLabels } from './change.ts';
import { requireProjectNodes } from './one-off.ts';

export const STOP_TIMEOUT = 'seconds until a stopping container is killed (default: its stop_grace_period)';

/** The labels that give a service's present tasks the timeout; none without the flag. */
export async function timeoutLabels(api: ApiConnection, stack: string, seconds?: string): Promise<Labels> {
  if (seconds === undefined) return {};
  if (!/^\d{1,5}$/.test(seconds))
    throw new UsageError(`--timeout takes 0 to 99999 seconds, not "${seconds}"`);
  await requireProjectNodes(api, 'a timeout for stopping');
  return stopTimeoutLabels(
    Number(seconds),
    await api.call('task.list', { service: null, node: null, stack }),
  );
}

/** For services that are about to be removed. Jobs are left out, because an update runs them again. */
export async function applyTimeout(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  seconds: string,
  services?: readonly ServiceView[],
): Promise<void> {
  const labels = await timeoutLabels(api, stack, seconds);
  const tasks = (await api.call('task.list', { service: null, node: null, stack })).filter(isLive);
  for (const { id, spec } of services ?? (await api.call('service.list', { stack }))) {
    if (!tasks.some(({ serviceId }) => serviceId === id)) continue;
    if (isJob(spec)) printError(cli, `warning: the job ${spec.name} keeps its stop_grace_period`);
    else await changeService(cli, api, id, (now) => withLabels(now, labels));
  }
}
