/** How a command of a project deploys. */
import { watchingTags } from '../../../projects/moved-tags.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { CliEnv } from '../../context.ts';
import { reporterOf } from '../../output/format.ts';
import { type DeployOptions, deployOptionsOf } from '../stack/deploy-options.ts';

/** The command's options. Unless a flag says otherwise, a tag gets its newer image only if a node has that. */
export function projectOptionsOf(cli: CliEnv, command: SwarmdCommand): DeployOptions {
  const options = deployOptionsOf(cli, command);
  const { pull, resolveImage } = command.opts<{ pull?: string; resolveImage?: string }>();
  const avoidsPulls = pull === 'missing' || pull === 'never';
  if (resolveImage !== undefined && !(avoidsPulls && resolveImage === 'changed')) return options;
  // Scripts rely on the shortcut to deploy what they have pushed.
  const keeps = avoidsPulls || command.parent?.name() === 'compose';
  return { ...options, withImages: watchingTags(reporterOf(cli), options.withImages, keeps) };
}
