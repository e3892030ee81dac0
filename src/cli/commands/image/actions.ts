/** `image push`, `image ls` and `image rm`. */
import { sleep } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import type { ImageView } from '../../../model/images/objects.ts';
import { hexOf } from '../../../model/images/reference.ts';
import { platformProblem } from '../../../model/placement/platform.ts';
import type { SwarmdCommand } from '../../command.ts';
import { endpointOf, isRemote, withApi } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { columnsOf, type ListOptions, printError, printLine, printList } from '../../output/format.ts';
import { requireClusterImages } from '../../../projects/builds.ts';
import { upload } from './upload.ts';
import { formatBytes } from '../../../model/quantities.ts';
import { humanDuration, naturalCompare, shortId } from '../../../presentation/format.ts';

const POLL_MS = 100;
/** `image push` waits for the copies for this long, plus a second for each megabyte. */
const COPY_WAIT_MS = 30_000;

export function pushImages(cli: CliEnv, command: SwarmdCommand, images: readonly string[]): Promise<number> {
  const flags = command.opts<{ detach?: boolean; upload?: boolean }>();
  return withApi(command, cli, async (api) => {
    await requireClusterImages(api);
    if (flags.upload === true) await upload(cli, command, images);
    const pushed: ImageView[] = [];
    for (const image of images) {
      const view = await api.call('image.push', { image }).catch((error: unknown) => {
        if (!(error instanceof SwarmdError) || error.code !== 'NOT_FOUND') throw error;
        const hint = isRemote(endpointOf(command, cli)) ? ", or send this machine's with --upload" : '';
        throw new SwarmdError(error.code, error.message + hint, { cause: error });
      });
      printLine(cli, view.reference);
      pushed.push(view);
    }
    const platforms = (await api.call('node.list', {})).map(({ description }) => description.platform);
    for (const { pushedAs, platform } of pushed) {
      const problem = platformProblem([platform], platforms);
      if (problem !== null) printError(cli, `warning: ${pushedAs} ${problem}`);
    }
    if (flags.detach !== true) for (const image of pushed) await waitForCopies(cli, api, image);
    return 0;
  });
}

async function waitForCopies(cli: CliEnv, api: ApiConnection, pushed: ImageView): Promise<void> {
  const { clock, interrupt: signal } = cli;
  const deadlineMs = clock.monotonicMs() + COPY_WAIT_MS + pushed.sizeBytes / 1_000;
  let image = pushed;
  while (image.missingCopies > 0) {
    if (clock.monotonicMs() > deadlineMs) {
      const where = `${pushed.pushedAs} is only on ${image.nodes.join(', ')} so far`;
      return printError(cli, `warning: ${where}; the cluster keeps trying, and the leader's log says why`);
    }
    await sleep(clock, POLL_MS, signal);
    image = await api.call('image.inspect', { ref: image.id });
  }
}

const columns = columnsOf('Name', 'ID', 'Platform', 'Size', ['CREATED', 'CreatedAt'], 'Nodes', 'UsedBy');

export function listImages(cli: CliEnv, command: SwarmdCommand): Promise<number> {
  return withApi(command, cli, async (api) => {
    const images = await api.call('image.list', {});
    const rows = images
      .sort((a, b) => naturalCompare(a.pushedAs, b.pushedAs) || b.meta.createdAt - a.meta.createdAt)
      .map((image) => ({
        Name: image.names.join(', ') || `<was ${image.pushedAs}>`,
        ID: shortId(hexOf(image.id)),
        Reference: image.reference,
        Platform: `${image.platform.os}/${image.platform.architecture}`,
        Size: formatBytes(image.sizeBytes),
        CreatedAt: `${humanDuration(cli.clock.nowMs() - image.meta.createdAt)} ago`,
        Nodes: image.nodes.toSorted(naturalCompare).join(', '),
        UsedBy: image.usedBy.toSorted(naturalCompare).join(', '),
      }));
    printList(cli, rows, columns, command.opts<ListOptions>());
    return 0;
  });
}

export function removeImages(cli: CliEnv, command: SwarmdCommand, refs: readonly string[]): Promise<number> {
  return withApi(command, cli, async (api) => {
    let exitCode = 0;
    for (const ref of refs) {
      try {
        const kept = await api.call('image.untag', { ref });
        printLine(cli, ref);
        if (kept !== null && kept.names.length === 0)
          printError(
            cli,
            `The image has no name now, and stays while it is needed by ${kept.usedBy.join(', ')}`,
          );
      } catch (error) {
        if (!(error instanceof SwarmdError) || error.code !== 'NOT_FOUND') throw error;
        printError(cli, `Error: ${error.message}`);
        exitCode = 1;
      }
    }
    return exitCode;
  });
}
