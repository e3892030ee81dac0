/** `volume rm` and `abandon`. */
import { escapeValue } from '../../../base/control-characters.ts';
import { failedPrecondition } from '../../../base/errors.ts';
import { isDeleted, type NodeVolume, removalTexts } from '../../../presentation/volumes.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runForEach } from '../../connection/run.ts';
import { printLine } from '../../output/format.ts';
import { deleteVolume } from '../project/delete-volumes.ts';
import { waitUntilUnreported } from '../project/inventory.ts';
import { findVolumes, withNodeFlag } from './lookup.ts';

function theOnly(name: string, found: readonly NodeVolume[]): NodeVolume {
  const [one] = found;
  if (found.length > 1) {
    const nodes = found.slice(0, 10).map(({ hostname, nodeId }) => `${hostname} (${nodeId})`);
    throw failedPrecondition(
      `${found.length} nodes have a volume ${name}; choose one with --node: ${nodes.join(', ')}`,
    );
  }
  if (one === undefined || one.nodeId === '') throw failedPrecondition(`no node has volume ${name} yet`);
  if (isDeleted(one))
    throw failedPrecondition(`volume ${name} is already deleted; its backups stay as long as their target`);
  return one;
}

export function registerVolumeRemoval(parent: SwarmdCommand, run: Run): void {
  const remove = parent
    .sub('rm', 'delete unused volumes with their data and standby copies; backups stay')
    .alias('remove')
    .argument('<volume...>', 'names');
  runForEach(withNodeFlag(remove), run, async (api, cli, name) => {
    const one = theOnly(name, await findVolumes(cli, api, name, remove.opts()));
    await deleteVolume(cli, api, { ...one, name });
    const { goes, stays } = removalTexts(one);
    for (const text of goes) printLine(cli, escapeValue(`Deleted ${text}`));
    for (const text of stays) printLine(cli, escapeValue(`Keeping ${text}`));
    await waitUntilUnreported(cli, api, [{ ...one, name }]);
  });
  const abandon = parent
    .sub('abandon', 'stop waiting for the data of volumes, so that their tasks may start empty')
    .argument('<volume...>', 'names, as "service ps" shows them');
  runForEach(withNodeFlag(abandon), run, async (api, cli, name) => {
    await api.call('volume.abandon', { name, node: abandon.opts<{ node?: string }>().node ?? null });
    printLine(cli, name);
  });
}
