/** `volume rm` and `abandon`. */
import { escapeValue } from '../../../base/control-characters.ts';
import { failedPrecondition } from '../../../base/errors.ts';
import { isDeleted, type NodeVolume, removalTexts } from '../../../presentation/volumes.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { runForEach } from '../../connection/run.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printLine, clusterOf } from '../../output/format.ts';
import { deleteVolume } from '../project/delete-volumes.ts';
import { waitUntilUnreported } from '../../../projects/inventory.ts';
import { findVolumes, withNodeFlag } from './lookup.ts';
import { volumeNameOf } from './path-name.ts';

function theOnly(name: string, found: readonly NodeVolume[]): NodeVolume {
  const [one] = found;
  if (found.length > 1) {
    const nodes = found.slice(0, 10).map(({ hostname, nodeId }) => `${hostname} (${nodeId})`);
    throw failedPrecondition(
      `${found.length} nodes have a volume ${name}; choose one with --node: ${nodes.join(', ')}`,
    );
  }
  if (one === undefined || one.nodeId === '') throw failedPrecondition(`no node has volume ${name} yet`);
  return one;
}

async function removeLeftovers(
  cli: CliEnv,
  api: ApiConnection,
  name: string,
  all: readonly NodeVolume[],
  leftovers: 'copies' | 'backups',
): Promise<void> {
  const left = (one: NodeVolume): readonly string[] => one.managed?.leftovers?.[leftovers] ?? [];
  const found = all.filter((one) => left(one).length > 0);
  if (found.length === 0)
    throw failedPrecondition(`volume ${name} has no ${leftovers} of removed or abandoned data`);
  const one = theOnly(name, found);
  await api.call('volume.remove', { name, node: one.nodeId, leftovers });
  for (const place of left(one))
    printLine(
      cli,
      escapeValue(
        leftovers === 'copies'
          ? `Deleted the leftover copy on ${place}`
          : `Forgot the backups in ${place}; their files remain. Before you delete that directory, check that no other cluster uses it`,
      ),
    );
}

export function registerVolumeRemoval(parent: SwarmdCommand, run: Run): void {
  const remove = parent
    .sub('rm', 'delete unused volumes with their data and standby copies; backups stay')
    .alias('remove')
    .argument('<volume...>', 'names')
    .value(
      '--leftovers <kind>',
      'leave the volume; of its removed or abandoned data, delete the "copies" or forget the "backups"',
    );
  runForEach(withNodeFlag(remove), run, async (api, cli, given) => {
    const name = await volumeNameOf(cli, api, given, true);
    const { leftovers } = remove.opts<{ leftovers?: string }>();
    if (leftovers !== undefined && leftovers !== 'copies' && leftovers !== 'backups')
      throw new UsageError('--leftovers must be copies or backups', fullName(remove));
    const found = await findVolumes(cli, api, name, remove.opts());
    if (leftovers !== undefined) return await removeLeftovers(cli, api, name, found, leftovers);
    const one = theOnly(name, found);
    const { goes, stays } = removalTexts(one);
    if (isDeleted(one))
      throw failedPrecondition(`volume ${name} is already deleted, except for ${stays.join('; ')}`);
    await deleteVolume(cli, api, { ...one, name });
    for (const text of goes) printLine(cli, escapeValue(`Deleted ${text}`));
    for (const text of stays) printLine(cli, escapeValue(`Keeping ${text}`));
    await waitUntilUnreported(clusterOf(cli, api), [{ ...one, name }]);
  });
  const abandon = parent
    .sub('abandon', 'let tasks start with empty volumes, and lose the data that they wait for')
    .argument('<volume...>', 'names, as "service ps" shows them');
  runForEach(withNodeFlag(abandon), run, async (api, cli, given) => {
    const name = await volumeNameOf(cli, api, given, true);
    await api.call('volume.abandon', { name, node: abandon.opts<{ node?: string }>().node ?? null });
    printLine(cli, name);
  });
}
