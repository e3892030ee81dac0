/** Tells of replacements that the difference of the specs does not show. */
import { escapeValue } from '../../../base/control-characters.ts';
import { withoutDigest } from '../../../model/image-reference.ts';
import { imagesOfServices } from '../../../model/images/resolve.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { ObjectChange } from '../../../model/stack/api.ts';
import { fileCopiesOf } from '../../../model/stack/file-copies.ts';
import { pathKind } from '../../../projects/binds/path-kind.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import { splitVersion } from '../../../stacks/plan/file-versions.ts';
import type { CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { diskFiles } from '../stack/compose-files.ts';
import type { DeployOptions } from '../stack/deploy-options.ts';
import { plannedChanges } from '../stack/deployment.ts';

/**
 * A dry run names those of `names` that only a separate update replaces. An atomic deployment leaves them
 * running, because its rollback could not bring their former image or bound files back.
 */
export function withRecreationNotes(
  cli: CliEnv,
  plan: StackPlan,
  names: readonly string[],
  options: DeployOptions,
): DeployOptions {
  if (names.length === 0 || !(options.atomic || options.dryRun) || plan.manifests !== undefined)
    return options;
  const withImages: DeployOptions['withImages'] = async (api, written, existing) => {
    const services = await options.withImages(api, written, existing);
    const changes = await plannedChanges(api, { ...plan, services }, options);
    for (const { kind, name, action, restarts = [] } of changes) {
      if (kind !== 'service' || !names.includes(name) || action === 'create' || restarts.length > 0) continue;
      const spec = services.find((one) => one.name === name);
      printError(
        cli,
        options.atomic
          ? skipWarning(name, spec === undefined ? [] : replacedFiles(spec, changes))
          : `note: would replace the containers of ${name}`,
      );
    }
    return services;
  };
  return { ...options, withImages };
}

function skipWarning(name: string, files: readonly string[]): string {
  return files.length === 0
    ? `warning: ${name} keeps its former image or files, which --atomic could not bring back; to use the new ones, leave out --atomic`
    : `warning: ${name} does not get your edit of ${escapeValue(files.join(', '))}, because --atomic could not undo that edit; to apply it, run "up" without --atomic`;
}

/** The single bound files with new content, if no image can be the reason why the service is outdated. */
function replacedFiles(spec: ServiceSpec, changes: readonly ObjectChange[]): string[] {
  if (imagesOfServices([spec]).some((image) => withoutDigest(image) === image)) return [];
  const edited = new Set(
    changes.flatMap(({ kind, name, fields }) =>
      kind === 'secret' && fields.length > 0 ? splitVersion(name).stem : [],
    ),
  );
  return fileCopiesOf(spec.task)
    .filter(
      ({ source, parts }) =>
        parts.some(({ name }) => edited.has(name)) && pathKind(diskFiles, source) === 'file',
    )
    .map(({ source }) => source);
}
