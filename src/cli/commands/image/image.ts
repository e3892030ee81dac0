/** `swarmd image`. */
import { type Run, type SwarmdCommand } from '../../command.ts';
import { withConnectionFlags } from '../../connection/host.ts';

export function registerImage(program: SwarmdCommand, run: Run): void {
  const actions = () => import('./actions.ts');
  const image = program.sub('image', 'share images between nodes without a registry');
  const push = image
    .sub('push <image...>', "make images of the manager's engine available to all nodes")
    .flag('-d, --detach', 'do not wait until a second node has a copy')
    .flag('--upload', "first copy the images from this machine's engine to the manager's, with docker save");
  withConnectionFlags(push).run(run, async (args, self) => (await actions()).pushImages(run.cli, self, args));
  const list = image
    .sub('ls', "list the cluster's images")
    .alias('list')
    .value('--format <format>', 'table, json, or a template such as "{{.Name}}"')
    .flag('-q, --quiet', 'ids only');
  withConnectionFlags(list).run(run, async (_args, self) => (await actions()).listImages(run.cli, self));
  const remove = image
    .sub('rm <image...>', 'remove the names of images, and the images unless something needs them')
    .alias('remove');
  withConnectionFlags(remove).run(run, async (args, self) =>
    (await actions()).removeImages(run.cli, self, args),
  );
}
