/** Tells `start` and `restart` which services have other secrets, configs or sent files than the project. */
import { SwarmdError } from '../../../base/errors.ts';
import type { ServiceView } from '../../../model/api.ts';
import { containersOf } from '../../../model/pod.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { toDefinition } from '../../../stacks/compose/definition.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import { fileKinds, splitVersion } from '../../../stacks/plan/file-versions.ts';
import type { SwarmdCommand } from '../../command.ts';
import { endpointOf, isRemote } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { diskFiles } from '../stack/compose-files.ts';
import { printError } from '../../output/format.ts';
import { authorityOf } from './authority.ts';
import { planIfLoadable } from './declared.ts';
import { findProject } from './find-project.ts';
import type { ProjectFlags } from '../../../projects/find.ts';
import { partOf } from '../../../projects/load.ts';

/** Says nothing if it cannot compare, as without the project's files or the right to deploy. */
export async function warnOfEditedFiles(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  services: readonly ServiceView[],
): Promise<void> {
  const flags = command.opts<ProjectFlags>();
  const specs = services.map(({ spec }) => spec).filter((spec) => filesOf(spec).length > 0);
  if (specs.length === 0 || flags.file.includes('-')) return;
  if (!(await isCheckout(cli, api, command))) return;
  const project = findProject(cli, command);
  const active = await planIfLoadable(project);
  const loaded = active?.disabledServices.length
    ? ((await planIfLoadable(
        project.then((one) => ({ ...one, input: { ...one.input, profiles: ['*'] } })),
      )) ?? active)
    : active;
  if (loaded === null) return;
  try {
    const sendsFiles = loaded.relativeBinds.length > 0 && isRemote(endpointOf(command, cli));
    const plan = sendsFiles
      ? await (await import('../../../projects/place.ts')).withSentFiles(api, diskFiles, loaded)
      : loaded;
    const names = (await editedServices(api, plan, specs)).map(({ name }) => name).join(', ');
    if (names !== '')
      printError(
        cli,
        `warning: the secrets, configs or sent files of ${names} differ from your files; to apply your edits, run "swarmd compose up"`,
      );
  } catch (error) {
    if (!(error instanceof SwarmdError)) throw error;
  }
}

/** The files of a followed stack, or of another environment, are meant to differ. */
async function isCheckout(cli: CliEnv, api: ApiConnection, command: SwarmdCommand): Promise<boolean> {
  try {
    return (await authorityOf(cli, api, command)).kind === 'checkout';
  } catch (error) {
    if (error instanceof SwarmdError) return false;
    throw error;
  }
}

/** Only the managers can compare a secret. Their plan names the version that has each file's content. */
async function editedServices(
  api: ApiConnection,
  plan: StackPlan,
  deployed: readonly ServiceSpec[],
): Promise<ServiceSpec[]> {
  const definition = toDefinition({ ...partOf(plan, []), networks: [] });
  const { changes } = await api.call('stack.plan', {
    stack: plan.name,
    definition,
    revision: null,
    prune: false,
  });
  const chosen = changes
    .filter(({ action }) => action !== 'remove')
    .map(({ kind, name }) => `${kind}/${name}`);
  const versions = new Map(chosen.map((key) => [splitVersion(key).stem, key]));
  const versionOf = (key: string): string => (chosen.includes(key) ? key : (versions.get(key) ?? key));
  return deployed.filter((spec) => {
    const written = plan.services.find(({ name }) => name === spec.name);
    if (written === undefined) return false;
    return new Set(filesOf(written).map(versionOf)).symmetricDifference(new Set(filesOf(spec))).size > 0;
  });
}

/** As `KIND/NAME`. */
function filesOf({ task }: ServiceSpec): string[] {
  return containersOf(task).flatMap((container) =>
    fileKinds.flatMap((kind) => container[`${kind}s`].map(({ name }) => `${kind}/${name}`)),
  );
}
