/** `service create`. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { errorMessage } from '../../../base/errors.ts';
import { randomBase36, systemRandom } from '../../../base/random.ts';
import { warnOfSelection } from '../../output/selector.ts';
import { parseEnvFile } from '../../../stacks/compose/env-file.ts';
import { pinsDigest } from '../../../model/workload/pull-policy.ts';
import { UsageError, fullName, type Run, type SwarmdCommand } from '../../command.ts';
import type { CliEnv } from '../../context.ts';
import { FlagReader, unwrap } from '../../flags/values.ts';
import { printForecast } from '../../output/forecast.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { fetchIds } from '../../connection/lookup.ts';
import { printError, printLine, printWarnings, clusterOf } from '../../output/format.ts';
import { reportRoutes } from '../../output/routes.ts';
import { resolveImage } from '../../image-digest.ts';
import { withImage } from '../../../projects/images.ts';
import { warnOfRootProcesses, warnOfLocalVolumes } from '../../../projects/spec-warnings.ts';
import { registryAuthFor } from '../../registry-auth.ts';
import { addServiceFlags } from '../../flags/service.ts';
import { createSpec } from '../../flags/service-spec.ts';
import { hasSelector } from '../../flags/selector.ts';
import { reportOutcome } from '../../wait/outcome.ts';
import { afterChange, waitForService } from '../../wait/service.ts';

export function registerServiceCreate(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('create', 'start a service: swarmd service create [flags] IMAGE [COMMAND] [ARG...]')
    .argument('[image]', 'image to run (none with --runtime process or --selector)')
    .argument('[command...]', 'command and arguments')
    .stopAtOperand()
    .value('--name <name>', 'name of the service')
    .value('--mode <mode>', 'replicated, global, replicated-job (the default with --schedule) or global-job')
    .value(
      '--runtime <runtime>',
      "docker, process (run the command on the node itself), or one of the engine's, such as nvidia",
    );
  addServiceFlags(command, 'create');
  // `--host` is a hosts entry here, as in docker's command: the daemon is chosen with -H.
  withConnectionFlags(command, '-H <address>');
  command.run(run, (args, self) => create(run.cli, self, args));
}

async function create(cli: CliEnv, command: SwarmdCommand, args: readonly string[]): Promise<number> {
  const flags = new FlagReader(command.opts());
  if (args.length === 0 && !hasSelector(flags))
    throw new UsageError('an image is missing', fullName(command), 1);
  const timeoutMs = flags.durationMs('timeout') ?? null;
  return withApi(command, cli, async (api) => {
    const isForecast = flags.bool('dry-run') === true;
    const environment = (name: string): string | undefined => cli.env[name];
    const spec = createSpec({
      flags,
      args,
      name: flags.text('name') || `service-${randomBase36(systemRandom(), 8)}`,
      envFileLines: flags.list('env-file').flatMap((file) => readEnvLines(cli, file)),
      environment,
      ids: await fetchIds(api, isForecast ? [] : flags.list('network')),
    });
    await warnOfRootProcesses(clusterOf(cli, api), [spec]);
    if (isForecast) {
      const forecast = await api.call('service.forecast', { service: null, spec });
      printForecast(cli, forecast, undefined);
      return 0;
    }
    const credentials =
      flags.bool('with-registry-auth') === true ? registryAuthFor(cli, spec.task.container.image) : {};
    const named =
      flags.bool('resolve-image') === false ||
      hasSelector(flags) ||
      !pinsDigest(spec.task.container.pullPolicy)
        ? spec
        : withImage(
            spec,
            await resolveImage(cli, command, api, spec.task.container.image, credentials.registryAuth),
          );
    const params = { spec: named, ...credentials };
    const service = await api.call('service.create', params);
    await warnOfLocalVolumes(clusterOf(cli, api), 'flag', [service.spec]);
    printWarnings(cli, service.warnings);
    warnOfSelection(cli, service);
    printLine(cli, service.id);
    const isRun = flags.bool('run-now') === true;
    if (isRun) await api.call('service.run', { ref: service.id, replace: false });
    const strict = flags.bool('strict') === true;
    const quiet = flags.bool('quiet') === true;
    const wait = {
      quiet,
      watchMaxMs: Infinity,
      timeoutMs,
      isRun,
      ...afterChange(undefined, service),
    };
    const outcome = flags.bool('detach') === true ? null : await waitForService(cli, api, service, wait);
    if (flags.has('route') && outcome?.kind !== 'superseded')
      await reportRoutes(cli, api, { service: service.id }, quiet);
    return outcome === null ? 0 : reportOutcome(cli, outcome, strict, service.spec.name);
  });
}

function readEnvLines(cli: CliEnv, file: string): string[] {
  let content: Uint8Array;
  try {
    content = readFileSync(resolve(cli.cwd, file));
  } catch (error) {
    throw new UsageError(`--env-file: ${errorMessage(error)}`);
  }
  // As for Docker's flag, values are literal.
  const { assignments } = unwrap(
    'env-file',
    parseEnvFile(content, 'raw', (name) => cli.env[name]),
  );
  for (const { name, value, line } of assignments)
    if (/^(["']).*\1\s*$/.test(value))
      printError(
        cli,
        `warning: ${file}:${line}: the quotes are part of the value of ${name}, as with docker's --env-file`,
      );
  return assignments.map(({ name, value }) => `${name}=${value}`);
}
