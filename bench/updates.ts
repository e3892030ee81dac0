/**
 * Requests lost in start-first rolling updates under load: new and persistent connections through every node's
 * published port, and from the service's own network by virtual IP and by name.
 *
 * `npm run bench -- updates [--updates 20] [--hosts 3] [--replicas 4] [--clients 2] [--burners 0]`. Needs
 * root: hosts are network namespaces. Burners are CPU-bound processes that overload the machine.
 */
import { spawn } from 'node:child_process';
import { parseArgs } from 'node:util';
import { makeTestBed } from '../test/e2e/lib/hosts.ts';
import { updateUnderLoad } from '../test/e2e/lib/updates.ts';
import { msText, print, printHeading, printTable, spreadOf } from './lib/results.ts';

const { values } = parseArgs({
  options: {
    updates: { type: 'string', default: '20' },
    hosts: { type: 'string', default: '3' },
    replicas: { type: 'string', default: '4' },
    clients: { type: 'string', default: '2' },
    burners: { type: 'string', default: '0' },
  },
});
const burners = Array.from({ length: Number(values.burners) }, () =>
  spawn(process.execPath, ['-e', 'for (;;);'], { stdio: 'ignore' }),
);
const bed = await makeTestBed({ hosts: Number(values.hosts) });
try {
  printHeading(
    `${values.updates} rolling updates of ${values.replicas} tasks on ${values.hosts} hosts, ${values.burners} burners`,
  );
  const times: number[] = [];
  const outcomes = await updateUnderLoad(bed, {
    updates: Number(values.updates),
    replicas: Number(values.replicas),
    clients: Number(values.clients),
    onUpdate: (_index, ms) => times.push(ms),
  });
  printTable([
    ['client', 'answered', 'connections', 'lost'],
    ...Object.entries(outcomes).map(([client, { answered, connections, failures }]) => [
      client,
      String(answered),
      String(connections),
      Object.entries(failures)
        .map(([reason, count]) => `${count} ${reason}`)
        .join(', ') || '0',
    ]),
  ]);
  print(`an update took ${msText(spreadOf(times))}`);
} finally {
  for (const burner of burners) burner.kill('SIGKILL');
  bed.remove();
}
