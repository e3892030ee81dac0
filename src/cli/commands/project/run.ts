/** `compose run`: one command in a new container of a service. It makes only the calls that the caller's role allows. */
import { assertDefined } from '../../../base/assert.ts';
import { failedPrecondition } from '../../../base/errors.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { ObjectChange } from '../../../model/stack/api.ts';
import { withoutSharedFiles } from '../../../model/stack/sent-files.ts';
import { warningsOf } from '../../../model/status/task-codes.ts';
import { isTemplate } from '../../../model/task-template.ts';
import { clusterSupports } from '../../../projects/level.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import { splitVersion } from '../../../stacks/plan/file-versions.ts';
import { replaceBridges } from '../../../stacks/plan/project/bridges.ts';
import { oneOffSpec } from '../../../stacks/plan/project/one-off.ts';
import { mapServiceFiles } from '../../../stacks/plan/resolve.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError, printLine, printWarnings, reporterOf } from '../../output/format.ts';
import { runTerminalSession } from '../../terminal-session.ts';
import { keepBuiltImages } from '../../../projects/builds.ts';
import { projectOptionsOf } from './options.ts';
import { applyStack } from '../stack/deployment.ts';
import { reportWarnings } from '../../../projects/warnings.ts';
import { warnOfOtherFiles, withOtherFiles } from '../stack/other-files.ts';
import { TRAEFIK_FLAG, workspaceOf } from '../stack/compose-files.ts';
import { guardByHand } from '../stack/guard-by-hand.ts';
import { projectIntent } from '../stack/guard.ts';
import { requireUnpaused } from '../stack/paused.ts';
import { replacedBy } from './recreate.ts';
import { sparingOthers } from '../../../projects/no-deps.ts';
import { AUTO_REMOVE_LABEL, isOneOff, ONE_OFF_CLIENT_WAIT_MS } from '../../../model/stack/one-off.ts';
import { withLabels } from './change.ts';
import { type ProjectFlags, projectVariables } from '../../../projects/find.ts';
import type { Lookup } from '../../../stacks/compose/substitute.ts';
import { selectJob, startPrerequisites } from './as-deployed.ts';
import { type Authority, authorityOf, type Deployed } from './authority.ts';
import { declaredNames } from './declared.ts';
import { hasStarted } from './deployed.ts';
import { guardFiles } from './files-guard.ts';
import { withJobImage } from './job-image.ts';
import { INTERRUPTED, outcomeOf, requireProjectNodes, startDetached, withOneOff } from './one-off.ts';
import { overridesOf, type RunFlags, variablesOf, withRunFlags } from './run-flags.ts';
import { loadSelection } from './selection.ts';
import { partOf, type ProjectPlan, type Selection } from '../../../projects/load.ts';
import { withPrerequisites } from '../../../model/stack/dependencies.ts';
import { projectPortsOf } from '../../project-ports.ts';
import { prepareProject } from '../../../projects/prepare.ts';

export function registerProjectRun(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('run', "run a command once, with a service's image, variables, volumes and networks")
    .argument('<service>', 'name in the compose file')
    .argument('[command...]', "command and arguments (default: the service's)")
    .flag(...TRAEFIK_FLAG);
  runWithApi(withRunFlags(command), run, async (api, cli, [key = '', ...words]) => {
    try {
      return await runOnce(cli, api, command, key, words);
    } catch (error) {
      if (!cli.interrupt.aborted) throw error;
      printError(cli, 'interrupted');
      return INTERRUPTED;
    }
  });
}

function specOf({ services }: StackPlan, name: string): ServiceSpec {
  return assertDefined(
    services.find((spec) => spec.name === name),
    'a selected service is in the plan',
  );
}

/** The service that a one-off copies. */
interface Origin {
  readonly stack: string;
  readonly spec: ServiceSpec;
  /** The full names of the project's services. */
  readonly names: readonly string[];
  /** Gives `--env NAME` its value. */
  readonly variables: Lookup;
  /** Provides what the service needs. Resolves to its final spec. */
  prepare(cli: CliEnv): Promise<ServiceSpec>;
}

async function fromFiles(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  key: string,
  { authority, isConfirmed }: { readonly authority: Authority; readonly isConfirmed: boolean },
): Promise<Origin> {
  const sparesDeployed = authority.kind !== 'checkout';
  const skipsBuild = authority.kind === 'deployed' && authority.skipsBuild === true;
  const selection = await loadSelection(cli, command, [key]);
  const { plan, names, input } = selection;
  const [name = ''] = names;
  reportWarnings(reporterOf(cli), plan, false);
  await guardLikeUp(cli, api, command, selection, { sparesDeployed, isConfirmed });
  return {
    stack: plan.name,
    spec: specOf(plan, name),
    names: declaredNames(plan),
    variables: input.environment,
    async prepare(aside) {
      if (skipsBuild)
        printError(cli, 'note: using the deployed image; to run the code of your files, add --build');
      let built = plan;
      if (skipsBuild) built = await withDeployedImage(api, plan, name);
      else if (command.opts<RunFlags>().build !== true)
        built = await withJobImage(
          projectPortsOf(aside, command, api, 'one-off'),
          selection,
          !sparesDeployed,
        );
      return await prepare(aside, api, command, built, { name, sparesDeployed });
    },
  };
}

/** The name of a built image does not tell which one is deployed: another environment may have built it since. */
async function withDeployedImage(api: ApiConnection, plan: ProjectPlan, name: string): Promise<ProjectPlan> {
  const deployed = (await api.call('service.list', { stack: plan.name })).find(
    (one) => one.spec.name === name,
  );
  const { image } = (deployed?.spec ?? specOf(plan, name)).task.container;
  const services = plan.services.map((spec) =>
    spec.name === name
      ? { ...spec, task: { ...spec.task, container: { ...spec.task.container, image } } }
      : spec,
  );
  // Another service may still need its build.
  const others = services.map((spec) => spec.name).filter((one) => one !== name);
  return { ...plan, services, builds: partOf(plan, others).builds };
}

/** Any files may create a missing dependency, which then starts on the stack's data. The stack keeps its origin. */
async function guardLikeUp(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  project: Selection,
  { sparesDeployed, isConfirmed }: { readonly sparesDeployed: boolean; readonly isConfirmed: boolean },
): Promise<void> {
  const { plan, names } = project;
  const { deps } = command.opts<RunFlags>();
  const needed = deps ? withPrerequisites(plan.services, names).filter((one) => !names.includes(one)) : [];
  const present = needed.length === 0 ? [] : await api.call('service.list', { stack: plan.name });
  const creates = needed.filter((one) => !present.some(({ spec }) => spec.name === one));
  if (sparesDeployed && creates.length === 0) return;
  const chosen = sparesDeployed ? { names: creates, deps: false } : { names, deps };
  const choice = { ...chosen, builds: 'missing', dryRun: true } as const;
  await guardByHand(
    cli,
    api,
    {
      ...projectIntent(cli, command),
      isConfirmed,
      plan,
      project,
      creates,
      job: names[0] ?? '',
      onlyCreates: sparesDeployed,
      spares: (service) => !(sparesDeployed ? creates : needed).includes(service),
      ports: projectPortsOf(cli, command, api),
      prepare: async (one) => (await prepareProject(one, plan, choice)).plan,
    },
    { ...projectOptionsOf(cli, command), quiet: true },
  );
}

/** The job is still the caller's own `service.create`, so it gets no access that only the stack's deployer had. */
async function fromDeployed(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  authority: Deployed,
  key: string,
): Promise<Origin> {
  const { stack, why, fileFlags, newImages = [] } = authority;
  const flags = command.opts<RunFlags & ProjectFlags>();
  const { project, spec, prerequisites } = await selectJob(cli, api, command, authority, key);
  const needsVariables = flags.envFromFile.length > 0 || flags.env.some((entry) => !entry.includes('='));
  return {
    stack,
    spec,
    names: project.all.flatMap((one) => (isOneOff(one.spec) ? [] : one.spec.name)),
    variables: needsVariables ? await projectVariables(workspaceOf(cli), flags) : () => undefined,
    async prepare() {
      const ignored =
        flags.file.length + flags.envFile.length > 0 ? '; -f and --env-file do not change them' : '';
      const instead =
        fileFlags === undefined ? ignored : `; to use your files, put ${fileFlags} before "run"`;
      printError(cli, `note: using the deployed image and settings, because stack ${stack} ${why}${instead}`);
      for (const image of newImages)
        printWarnings(cli, [
          `the command does not run ${image}, which your files name, but the deployed image`,
        ]);
      if (flags.deps) await startPrerequisites(cli, api, stack, prerequisites);
      return spec;
    },
  };
}

async function runOnce(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  key: string,
  words: readonly string[],
): Promise<number> {
  const flags = command.opts<RunFlags>();
  const isConfirmed = await guardFiles(cli, api, command);
  const authority = await authorityOf(cli, api, command, [key]);
  if (authority.kind === 'other-files' && authority.omittedEnvFiles.length > 0)
    printWarnings(cli, [
      `the command does not get the stack's variables from ${authority.omittedEnvFiles.join(' + ')}; add --env-file`,
    ]);
  const origin = await (authority.kind === 'deployed' && !authority.isRelease
    ? fromDeployed(cli, api, command, authority, key)
    : fromFiles(cli, api, command, key, { authority, isConfirmed }));
  const { stack } = origin;
  requireRunnable(origin.spec);
  if (flags.name !== undefined && origin.names.includes(`${stack}_${flags.name}`))
    throw failedPrecondition(`--name: the project has a service ${flags.name}; choose another name`);
  // Read once: a file may be a pipe.
  const variables = variablesOf(cli, flags, origin.variables);
  // Rejects bad flags before anything is deployed.
  overridesOf(cli, command, origin.spec, words, variables);
  await requireProjectNodes(api);
  // Standard output belongs to the command.
  const aside = { ...cli, terminal: { ...cli.terminal, stdout: cli.terminal.stderr, isTty: false } };
  const spec = await origin.prepare(aside);
  const overrides = overridesOf(cli, command, spec, words, variables);
  const constraints = await nodeConstraints(api, stack, spec, flags.volume.length > 0);
  const job = oneOffSpec(flags.deps ? spec : { ...spec, dependsOn: [] }, { ...overrides, constraints });
  // A script names the container to copy files from it afterwards. But a job also keeps its ports from the next command.
  const stays =
    flags.detach === true || (flags.rm !== true && flags.name !== undefined && overrides.ports.length === 0);
  const when = stays
    ? `${ONE_OFF_CLIENT_WAIT_MS / 1_000} seconds after the command ends`
    : 'when the command ends, as with --rm';
  if (flags.rm !== true) printError(cli, `note: the container is removed ${when}`);
  const removal = flags.rm === true ? { [AUTO_REMOVE_LABEL]: 'true' } : {};
  if (flags.detach === true)
    return await withOneOff(cli, api, withLabels(job, removal), { ...flags, stays }, async (task) => {
      await startDetached(cli, api, task);
      printLine(cli, task.serviceAnnotations.name);
      return 0;
    });
  const { tty = false, openStdin: stdin = false } = overrides.container;
  return await withOneOff(cli, api, job, { ...flags, stays }, async (task) => {
    printWarnings(
      cli,
      warningsOf(task.status).map(({ text }) => text),
    );
    const exitCode = await runTerminalSession(
      cli,
      (size) => {
        const channel = api.openChannel(
          { ref: task.id, purpose: { kind: 'attach', stdin } },
          { signal: cli.interrupt },
        );
        // Channel errors surface where its output is read.
        if (size !== null) channel.write({ kind: 'resize', size }).catch(() => {});
        return channel;
      },
      { stdin, tty, detachKeys: null },
    );
    return await outcomeOf(cli, api, task.id, exitCode);
  });
}

function requireRunnable({ name, task, selector }: ServiceSpec): void {
  if (task.runtime !== 'docker' || selector !== undefined)
    throw failedPrecondition(`service ${name} has no container to run a command in`);
  if (task.container.mounts.some(({ source = '' }) => isTemplate(source)))
    throw failedPrecondition(
      `the volumes of ${name} are named by a template, so a new container would not get them; use "swarmd compose exec"`,
    );
}

/** Deploys what the service needs, but not the service. Resolves to its spec. */
async function prepare(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  whole: ProjectPlan,
  { name, sparesDeployed }: { readonly name: string; readonly sparesDeployed: boolean },
): Promise<ServiceSpec> {
  const flags = command.opts<RunFlags>();
  const options = projectOptionsOf(cli, command);
  const needed = flags.deps ? withPrerequisites(whole.services, [name]) : [name];
  const projectPorts = projectPortsOf(cli, command, api, sparesDeployed ? 'one-off' : 'deployment');
  const { plan } = await prepareProject(projectPorts, whole, {
    names: [name],
    deps: flags.deps,
    sparesDeployed,
    prunes: flags.removeOrphans === true,
    builds: flags.build === true ? 'all' : 'missing',
  });
  const present = sparesDeployed ? await api.call('service.list', { stack: plan.name }) : [];
  const untouched = present.flatMap(({ spec }) => (isOneOff(spec) ? [] : spec));
  const { spared = [], deploys = [] } = Object.groupBy(needed.slice(0, -1), (one) =>
    present.some(({ spec }) => spec.name === one) ? 'spared' : 'deploys',
  );
  const part = partOf(plan, deploys);
  const others = sparesDeployed
    ? { ...part, services: part.services.map((spec) => withoutSharedFiles(spec, untouched)) }
    : part;
  let changes: readonly ObjectChange[] = [];
  await applyStack(cli, api, await keepBuiltImages(api, others), {
    ...options,
    ...(await sparingOthers(api, plan.name, others.services)),
    ...((await clusterSupports(api, 'runRevisions')) && { isForRun: true }),
    quiet: true,
    retry: true,
    prune: flags.removeOrphans === true,
    check: (planned) => void (changes = planned.changes),
  });
  for (const one of changes)
    if (one.action !== 'keep') printError(cli, `${one.action}d ${one.kind} ${one.name}`);
  if (spared.length > 0) await startPrerequisites(cli, api, plan.name, spared);
  const replaced = replacedBy(changes);
  requireUnpaused(
    plan.name,
    deploys.filter((one) => !replaced.includes(one)),
    await api.call('task.list', { service: null, node: null, stack: plan.name }),
  );
  const existing = await api.call('service.list', { stack: plan.name });
  const own = [specOf(plan, name)];
  const services = await (flags.pull === 'always'
    ? options.withImages(api, own.map(alwaysPulled), [])
    : options.withImages(api, own, existing));
  const networks = await api.call('network.list', { stack: plan.name });
  const { definition } = replaceBridges({ ...plan, services }, { networks, services: existing });
  // A policy that was added to the deployed service restricts the job too.
  const networkPolicy = existing.find(({ spec }) => spec.name === name)?.spec.networkPolicy;
  const prepared = mapServiceFiles(
    { ...(networkPolicy && { networkPolicy }), ...specOf(definition, name) },
    (kind, reference) => {
      const names = changes
        .filter((one) => one.kind === kind && one.action !== 'remove')
        .map((one) => one.name);
      const version = names.find((one) => splitVersion(one).stem === reference.name);
      return version === undefined || names.includes(reference.name) ? reference : { id: '', name: version };
    },
  );
  if (sparesDeployed) {
    const users = withOtherFiles([prepared], untouched).join(', ');
    if (users !== '')
      printWarnings(cli, [
        `the command shares a directory with ${users}, so it sees the deployed files there, and not yours. To send yours, run "swarmd up" first`,
      ]);
    return withoutSharedFiles(prepared, untouched);
  }
  const deployed = existing.map(({ spec }) => spec);
  warnOfOtherFiles(cli, [prepared], deployed);
  return prepared;
}

/** The files that a service mounts are where its first replica runs, and those of `--volume` are on the daemon's node. */
async function nodeConstraints(
  api: ApiConnection,
  stack: string,
  { name, task }: ServiceSpec,
  hasBinds: boolean,
): Promise<string[]> {
  const tasks = await api.call('task.list', { service: null, node: null, stack });
  const nodeIds: string[] = tasks
    .filter(
      (one) => task.container.mounts.length > 0 && one.serviceAnnotations.name === name && hasStarted(one),
    )
    .sort((a, b) => a.slot - b.slot)
    .map(({ nodeId }) => nodeId);
  const nodeId = hasBinds ? (await api.call('info', {})).nodeId : nodeIds[0];
  if (nodeId === undefined) return [];
  if (nodeIds.length === 0 || nodeIds.includes(nodeId)) return [`node.id==${nodeId}`];
  throw failedPrecondition(
    `the path of --volume is on this node, but the data of ${name} is on another; pass the files through standard input or output`,
  );
}

function alwaysPulled(spec: ServiceSpec): ServiceSpec {
  return { ...spec, task: { ...spec.task, container: { ...spec.task.container, pullPolicy: 'always' } } };
}
