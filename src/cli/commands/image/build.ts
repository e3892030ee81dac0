/**
 * Builds the images of a stack on the daemon's engine, and pushes them to the cluster.
 * Invariant: nothing is pushed before every build has succeeded, so a failing build leaves the cluster as it was.
 */
import { stripVTControlCharacters } from 'node:util';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import type { BuildUser } from '../../../builds/builders.ts';
import { buildError, inBuildOrder, type BuildPort } from '../../../builds/order.ts';
import type { BuildRecipe } from '../../../model/images/recipe.ts';
import type { ServiceBuild } from '../../../stacks/compose/service/build.ts';
import type { ImageView } from '../../../model/images/objects.ts';
import { imageName } from '../../../model/images/reference.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { mayCall } from '../../../projects/permitted.ts';
import { printError } from '../../output/format.ts';

export interface BuildOptions {
  /** Shows a build's output only if it fails. */
  readonly quiet: boolean;
}

/** How much of a quiet build's output is kept for a failure. */
const OUTPUT_CHARACTERS_MAX = 64 * 1024;

export function engineBuilds(
  cli: CliEnv,
  command: SwarmdCommand,
  api: ApiConnection,
  options: BuildOptions,
): BuildPort {
  return async (builds) => {
    if (!(await mayCall(api, 'image.push'))) {
      const advice = 'push the image to a registry, and name it with "image" alone';
      throw new SwarmdError(
        'PERMISSION_DENIED',
        `building ${builds[0]?.image} needs the role admin, because it runs on the node's engine; ${advice}`,
      );
    }
    await runBuilds(cli, command, inBuildOrder(builds), options);
    const pushed = new Map<string, ImageView>();
    for (const { image } of builds) {
      if (pushed.has(imageName(image))) continue;
      if (!options.quiet) printError(cli, `Pushing ${image} to the cluster`);
      pushed.set(imageName(image), await api.call('image.push', { image }));
    }
    return [...pushed.values()];
  };
}

async function runBuilds(
  cli: CliEnv,
  command: SwarmdCommand,
  builds: ReadonlyMap<ServiceBuild, BuildRecipe>,
  { quiet }: BuildOptions,
): Promise<void> {
  const { chooseBuilder, requireSources } = await import('../../../builds/builders.ts');
  const { enginePlatform, withEngineSocket } = await import('./engine-socket.ts');
  const { baseImages } = await import('../../../builds/base-images.ts');
  const { readDockerfile } = await import('../../../builds/dockerfile.ts');
  const bases = new Map<ServiceBuild, string[]>();
  for (const [build, recipe] of builds) {
    try {
      await requireSources(recipe);
      bases.set(build, baseImages(await readDockerfile(recipe), recipe.args));
    } catch (cause) {
      throw buildError(build, errorMessage(cause), cause);
    }
  }
  const platform = await enginePlatform(cli, command);
  const { registryAuthFor } = await import('../../registry-auth.ts');
  const user: BuildUser = {
    env: cli.env,
    home: cli.home,
    signal: cli.interrupt,
    registryAuth: (image) => registryAuthFor(cli, image).registryAuth,
  };
  const builder = await chooseBuilder(user);
  await withEngineSocket(cli, command, async (socketPath) => {
    for (const [build, recipe] of inBuildOrder([...builds.keys()], bases)) {
      let held = '';
      const onOutput = (colored: string): void => {
        const text = stripVTControlCharacters(colored).replace(/\r\n?/g, '\n');
        if (quiet) held = (held + text).slice(-OUTPUT_CHARACTERS_MAX);
        else cli.terminal.stderr.write(text);
      };
      if (!quiet) printError(cli, `Building ${build.image}`);
      try {
        await builder(user, {
          image: build.image,
          recipe,
          engineHost: `unix://${socketPath}`,
          platform,
          onOutput,
        });
      } catch (error) {
        cli.interrupt.throwIfAborted();
        cli.terminal.stderr.write(held);
        throw buildError(build, `the build failed, and nothing was deployed: ${errorMessage(error)}`, error);
      }
    }
  });
}
