/** The one rule for data that nothing protects. `doctor`, `volume ls` and the dashboard show its result. */
import type { Unprotected } from '../../model/volumes/views.ts';
import { type DataItem, holdsBackups } from './data-list.ts';
import { lastGoodBackup, liveVolumesOn } from './managed-volumes.ts';
import { OPT_IN, OPT_OUT, policyAdvice, backupCommand } from './policy-advice.ts';
import type { StateView } from './view.ts';
import { defaultTarget, policyOf } from './volume-policy.ts';
import { isOfSystem } from '../../model/volumes/directories.ts';

/** Null if a policy covers the data. That its backups are late or fail is a condition of the volume. */
export function whyUnprotected(view: StateView, data: DataItem): Unprotected | null {
  const { name, nodeId } = data;
  const { backup, copies, noBackup } = policyOf(view, data) ?? {};
  if ((backup?.schedule ?? copies) !== undefined || view.get('node', nodeId) === undefined) return null;
  if (noBackup) return { nodeId, reason: 'OptedOut', remedy: '' };
  if (backup !== undefined) {
    if (liveVolumesOn(view, name, nodeId).some(({ id }) => lastGoodBackup(view, id))) return null;
    return {
      nodeId,
      reason: 'NoSchedule',
      remedy: `give its policy a schedule, or run "${backupCommand(view, data)}"`,
    };
  }
  if (defaultTarget(view) === undefined && data.isDefault)
    return { nodeId, reason: 'NoDefault', remedy: defaultAdvice(view) };
  if (data.path === undefined || isOfSystem(data.path) || holdsBackups(view, data)) {
    const remedy = `swarmd cannot protect a device, a system directory or one with a backup target; back it up yourself, then ${policyAdvice(view, data, OPT_OUT)}`;
    return { nodeId, reason: 'Unsupported', remedy };
  }
  const first = defaultTarget(view) === undefined ? `${defaultAdvice(view)}, then ` : '';
  const remedy = `a path of the host is backed up only on request: ${first}${policyAdvice(view, data, OPT_IN)}; write ${OPT_OUT.value} instead if it needs no backup`;
  return { nodeId, reason: 'OnRequest', remedy };
}

function defaultAdvice(view: StateView): string {
  const [first] = Array.from(view.all('backupTarget'), ({ id }) => id).sort();
  const command = first === undefined ? 'create --default NAME URL' : `update ${first} --default`;
  return `as an admin, run "swarmd backup-target ${command}"`;
}
