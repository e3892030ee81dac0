/** Compares the limits of a host with what the cluster's size needs. Only a limit that is close is listed. */
import type { Check } from '../../../model/doctor.ts';
import { check } from './checks.ts';
import type { LimitFacts, MemberFacts } from './host-facts.ts';

/** A limit is named while the cluster can still grow by a quarter. */
const HEADROOM = 1.25;
/** A session and a keepalive connection, and one more while the node reconnects. */
const FILES_PER_NODE = 3;
/** Three times a leader's measured peak: the heap may take only a part of the machine. */
const BYTES_PER_NODE = 300 * 1024;
const BYTES_PER_TASK = 27 * 1024;
const GIB = 2 ** 30;

function sysctlCommand(file: string, ...settings: string[]): string {
  return `printf '%s\\n' ${settings.join(' ')} > /etc/sysctl.d/90-swarmd-${file}.conf && sysctl -w ${settings.join(' ')}`;
}

export function checkLimits(
  member: Pick<MemberFacts, 'role' | 'size' | 'isIpv6'> | null,
  limits: LimitFacts,
): Check[] {
  if (member?.size === undefined) return [];
  const { nodes, tasks } = member.size;
  const found: Check[] = [];
  const warn = (message: string, remedy: string): void =>
    void found.push(check('host.limits', 'warning', message, remedy));
  // An entry for each machine, and one for an address of that machine on an overlay network.
  if (limits.neighbours < 2 * nodes * HEADROOM) {
    const name = `net.${member.isIpv6 === true ? 'ipv6' : 'ipv4'}.neigh.default.gc_thresh`;
    warn(
      `${name}3 is ${limits.neighbours}; with this many nodes the neighbour table may fill up, which drops packets`,
      sysctlCommand('neighbours', `${name}2=32768`, `${name}3=65536`),
    );
  }
  if (member.role !== 'manager') return found;
  if (limits.listenBacklog < nodes * HEADROOM) {
    warn(
      `net.core.somaxconn is ${limits.listenBacklog}, and ${nodes} nodes may connect at once`,
      `${sysctlCommand('backlog', 'net.core.somaxconn=32768')}\nThen, on one manager at a time: systemctl restart swarmd`,
    );
  }
  if (limits.openFiles < FILES_PER_NODE * nodes * HEADROOM) {
    const directory = '/etc/systemd/system/swarmd.service.d';
    warn(
      `swarmd may open ${limits.openFiles} files, and ${nodes} nodes need up to ${FILES_PER_NODE * nodes}`,
      `mkdir -p ${directory} && printf '[Service]\\nLimitNOFILE=524288\\n' > ${directory}/files.conf\nThen, on one manager at a time: systemctl daemon-reload && systemctl restart swarmd`,
    );
  }
  const neededBytes = (nodes * BYTES_PER_NODE + tasks * BYTES_PER_TASK) * HEADROOM;
  if (limits.memoryBytes < neededBytes) {
    warn(
      `this manager has ${(limits.memoryBytes / GIB).toFixed(1)} GiB of memory for ${nodes} nodes and ${tasks} tasks`,
      `Give each manager ${Math.ceil(neededBytes / GIB)} GiB or more, or keep fewer ended tasks: swarmd swarm update --task-history-limit 1`,
    );
  }
  return found;
}
