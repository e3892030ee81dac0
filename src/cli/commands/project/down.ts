/** `swarmd down`: removes the stack of the Compose project in the working directory. */
import { compact } from '../../../base/compact.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import type { ServiceView } from '../../../model/api.ts';
import { refollowCommand, type SourceSpec } from '../../../model/follow/source.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { orphanPolicy } from '../../../projects/prepare.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import { checkoutMarks } from '../../checkout-marks.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { chosenName } from '../../flags/inherited.ts';
import { printError } from '../../output/format.ts';
import { loadSources } from '../../../projects/sources.ts';
import { findStack } from '../stack/guard.ts';
import { declaredNames, type NamedFiles, namedFiles, planIfLoadable } from './declared.ts';
import { guardFiles, guardVolumes } from './files-guard.ts';
import { removeServices, passStopHooks, withoutShared } from './remove.ts';
import type { RemovedPart } from '../../../stacks/plan/project/deletion.ts';
import { withPrerequisites } from '../../../model/stack/dependencies.ts';
import { nameOf, namingFileOf, type Project, type ProjectFlags } from '../../../projects/find.ts';
import { type RemovalOptions, removeExisting } from '../stack/remove.ts';
import { announceVolumes, deleteLogs, deleteValues, deleteVolumes } from './delete-volumes.ts';
import { findProject, projectName, withProjectFlags } from './find-project.ts';
import { withOtherFlags } from './other-flags.ts';
import { applyTimeout, STOP_TIMEOUT } from './stop-timeout.ts';
import { workspaceOf } from '../stack/compose-files.ts';

interface DownFlags extends ProjectFlags {
  readonly volumes?: boolean;
  readonly timeout?: string;
  readonly rmi?: string;
  readonly removeOrphans?: boolean;
}

export function registerDown(program: SwarmdCommand, run: Run): void {
  const command = program.sub(
    'down',
    'remove the stack of the compose file in this directory; its volumes stay, unless -v',
  );
  withOtherFlags(withProjectFlags(command))
    .argument('[service...]', 'only these, and those that depend on them')
    .value('-t, --timeout <seconds>', STOP_TIMEOUT)
    .oneOf('--rmi <type>', 'only warns: nodes remove unused images themselves', ['local', 'all'])
    .flag('--remove-orphans', 'with -f, also remove the services that the files lack')
    .flag(
      '-v, --volumes',
      "also delete the project's kept logs and its volumes on all nodes, except external and shared ones",
    );
  withConnectionFlags(command).run(run, (keys, self) => down(run.cli, self, keys));
}

async function down(cli: CliEnv, command: SwarmdCommand, keys: readonly string[] = []): Promise<number> {
  const flags = command.opts<DownFlags>();
  if (flags.rmi !== undefined)
    printError(cli, 'warning: --rmi removes no image; see "swarmd image ls" for those that were built');
  const project = await projectOf(cli, command, flags.volumes === true);
  const name = await projectName(cli, command, project);
  const plan =
    project && flags.volumes === true
      ? await loadSources(workspaceOf(cli), { ...project.input, startsNothing: true }, project.files)
      : await planIfLoadable(project);
  return await withApi(command, cli, async (api) => {
    await guardFiles(cli, api, command);
    if (flags.volumes === true && project && plan) await guardVolumes(cli, api, command, { project, plan });
    if (keys.length > 0) return await downServices(cli, api, { stack: name, plan, keys }, flags);
    const removesOrphans = project
      ? orphanPolicy(project.input, flags.removeOrphans) === 'remove'
      : flags.removeOrphans === true;
    const named = removesOrphans ? null : await namedFiles(cli, command, name, 'remove');
    const staying = named === null ? [] : await otherServices(api, name, named);
    if (staying.length > 0) return await downFiles(cli, api, { stack: name, plan, staying }, flags);
    const scope = named === null ? 'stack' : 'files';
    const volumes = flags.volumes === true ? await announceVolumes(cli, api, name, plan, scope) : [];
    const deployed =
      !plan?.disabledServices.length && flags.volumes !== true
        ? []
        : await api.call('service.list', { stack: name });
    warnOfInactive(cli, plan, deployed);
    if (flags.timeout !== undefined) await applyTimeout(cli, api, name, flags.timeout);
    if (!(await passStopHooks(cli, api, name))) return 1;
    const source = (await clusterSupports(api, 'stacks')) ? (await findStack(api, name))?.source : undefined;
    const marked = compact({ checkout: await marksOf(cli, api, project) });
    const isRemoved = await removeProject(cli, api, name, { keepsData: volumes.length === 0, ...marked });
    if (source !== undefined) noteUnfollowed(cli, name, source.spec);
    if (flags.volumes === true) await deleteLogs(api, name);
    if (!(await deleteVolumes(cli, api, name, volumes)) || !isRemoved) return 1;
    if (flags.volumes === true)
      await deleteValues(cli, api, name, [...(plan?.services ?? []), ...deployed.map(({ spec }) => spec)]);
    return 0;
  });
}

/** No file has the tasks that a framework has launched, so they alone do not keep the stack. */
async function otherServices(api: ApiConnection, stack: string, files: NamedFiles): Promise<ServiceView[]> {
  const all = await api.call('service.list', { stack });
  const others = all.filter((one) => !one.pendingDelete && !files.have(one));
  return others.every(({ launch }) => launch !== undefined) ? [] : others;
}

function warnOfInactive(cli: CliEnv, plan: StackPlan | null, removed: readonly ServiceView[]): void {
  const extra = (plan?.disabledServices ?? []).filter((one) => removed.some(({ spec }) => spec.name === one));
  if (extra.length > 0)
    printError(
      cli,
      `warning: unlike under Compose, the services of inactive profiles are removed too: ${extra.join(', ')}`,
    );
}

/** No `up` may have marked the stack, as after `stack deploy`. The next `up` must still notice a new name. */
async function marksOf(
  cli: CliEnv,
  api: ApiConnection,
  project: Project | null,
): Promise<string[] | undefined> {
  if (project === null || !(await clusterSupports(api, 'checkouts'))) return undefined;
  const file = namingFileOf(project.input);
  return file === undefined ? undefined : checkoutMarks(cli, project.input.directory, file);
}

function noteUnfollowed(cli: CliEnv, stack: string, spec: SourceSpec): void {
  printError(
    cli,
    escapeValue(`note: stack ${stack} no longer follows ${spec.url}, so a push deploys nothing`),
  );
  printError(cli, escapeValue(`  to follow it again: ${refollowCommand(stack, spec)}`));
}

/** Null for a project that is only named: there is no compose file, or the command can do without it. */
async function projectOf(
  cli: CliEnv,
  command: SwarmdCommand,
  deletesVolumes: boolean,
): Promise<Project | null> {
  const flags = command.opts<ProjectFlags>();
  const isNamed = Boolean(chosenName(cli, command));
  return await findProject(cli, command).catch((error: unknown) => {
    if (isNamed && (!deletesVolumes || (flags.file.length === 0 && hasCode(error, 'COMPOSE')))) return null;
    throw error;
  });
}

async function downServices(
  cli: CliEnv,
  api: ApiConnection,
  {
    stack,
    plan,
    keys,
  }: { readonly stack: string; readonly plan: StackPlan | null; readonly keys: readonly string[] },
  flags: DownFlags,
): Promise<number> {
  const all = await api.call('service.list', { stack });
  // A chain of dependencies may lead through a service that `rm` has removed.
  const specs = [...(plan?.services ?? []), ...all.map(({ spec }) => spec)];
  const known = [...specs.map(({ name }) => name), ...declaredNames(plan)];
  const names = keys.map((key) => nameOf(stack, known, key));
  const services = all.filter(({ spec }) =>
    withPrerequisites(specs, [spec.name]).some((one) => names.includes(one)),
  );
  return await downPart(cli, api, { stack, plan, all, services, names }, flags);
}

/** Removes the services of the named files from a stack that other files share. */
async function downFiles(
  cli: CliEnv,
  api: ApiConnection,
  { stack, plan, staying }: Pick<Part, 'stack' | 'plan'> & { readonly staying: readonly ServiceView[] },
  flags: DownFlags,
): Promise<number> {
  const kept = staying.map(({ spec }) => spec.name);
  printError(
    cli,
    `note: keeping ${kept.join(', ')}, which the files that you named lack, and the volumes mounted there. To remove the whole stack, add --remove-orphans`,
  );
  const all = await api.call('service.list', { stack });
  const own = all.filter(({ spec, pendingDelete }) => !pendingDelete && !kept.includes(spec.name));
  const services = withoutShared(cli, all, own);
  warnOfInactive(cli, plan, services);
  const absent = (plan?.services ?? []).filter(({ name }) => all.every(({ spec }) => spec.name !== name));
  const names = absent.map(({ name }) => name);
  return await downPart(cli, api, { stack, plan, all, services, names, ofFiles: { absent } }, flags);
}

interface Part extends Pick<RemovedPart, 'ofFiles'> {
  readonly stack: string;
  readonly plan: StackPlan | null;
  readonly all: readonly ServiceView[];
  readonly services: readonly ServiceView[];
  /** `-v` also deletes the logs of these services, which need not be deployed. */
  readonly names: readonly string[];
}

async function downPart(
  cli: CliEnv,
  api: ApiConnection,
  { stack, plan, all, services, names, ofFiles }: Part,
  flags: DownFlags,
): Promise<number> {
  const part = { services, isAnonymousOnly: false, ...compact({ ofFiles }) };
  const volumes = flags.volumes === true ? await announceVolumes(cli, api, stack, plan, part) : [];
  if (flags.timeout !== undefined) await applyTimeout(cli, api, stack, flags.timeout, services);
  if (!(await passStopHooks(cli, api, stack, services))) return 1;
  await removeServices(cli, api, { stack, all, services });
  const logged = [...new Set([...names, ...services.map(({ spec }) => spec.name)])];
  if (flags.volumes === true && logged.length > 0) await deleteLogs(api, stack, logged);
  return (await deleteVolumes(cli, api, stack, volumes)) ? 0 : 1;
}

async function removeProject(
  cli: CliEnv,
  api: ApiConnection,
  name: string,
  options: RemovalOptions,
): Promise<boolean> {
  try {
    return await removeExisting(cli, api, name, false, options);
  } catch (error) {
    if (!(error instanceof SwarmdError) || error.code !== 'NOT_FOUND') throw error;
    // Scripts run "down" before "up", and Compose lets that succeed.
    printError(cli, `warning: stack ${name} is not deployed`);
    return true;
  }
}
