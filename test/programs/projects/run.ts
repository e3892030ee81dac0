/** Real applications as Compose projects with default settings, on two hosts. Arguments select applications. */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { eventually, slow } from '../../e2e/formats/trial-cluster.ts';
import { type EngineNode, saveLogs, startEngineCluster } from '../../e2e/lib/engine-cluster.ts';
import { makeTestBed, type TestBed } from '../../e2e/lib/hosts.ts';
import { step } from '../cluster.ts';
import { applications } from './applications.ts';
import { programsArchive } from './image.ts';

let bed: TestBed;
let nodes: EngineNode[];

before(async () => {
  const archive = await programsArchive();
  bed = await makeTestBed({ hosts: 2 });
  nodes = await startEngineCluster(bed.hosts, [{ role: 'manager' }, { role: 'worker' }]);
  const imports = nodes.map(({ host, engine }) =>
    host.run(['docker', '-H', `unix://${engine.socketPath}`, 'import', archive, 'programs:1'], {
      timeoutMs: 1_200_000,
    }),
  );
  await Promise.all(imports);
});
after(() => bed.remove());

/** A template's value for each running container, sorted. */
async function running(template: string): Promise<string[]> {
  const lists = nodes.map(async (node) => {
    const ids = (await node.docker('ps', '-q')).match(/\S+/g);
    return ids === null ? [] : (await node.docker('inspect', '-f', template, ...ids)).trim().split('\n');
  });
  return (await Promise.all(lists)).flat().toSorted();
}

/** Ends the host's processes, and erases the links, rules and secrets that it has in memory. */
async function reboot({ host, daemon, engine, id }: EngineNode): Promise<void> {
  const dataPlane = daemon.dataPlanePid();
  await daemon.kill();
  if (dataPlane !== null) process.kill(dataPlane, 'SIGKILL');
  await engine.stop();
  const links = '{ ip -br link show type vxlan; ip -br link show type bridge; } | cut -d" " -f1';
  await host.run(['sh', '-ec', `nft flush ruleset; ${links} | xargs -rn1 ip link delete`]);
  for (const place of ['/run', '/dev/shm'])
    rmSync(join(place, 'swarmd-secrets', id), { recursive: true, force: true });
  await engine.start();
  await daemon.start('daemon');
}

const selected = process.argv.slice(2);
for (const [name, { service, write, read, expected }] of Object.entries(applications)) {
  if (selected.length > 0 && !selected.includes(name)) continue;
  test(`${name} keeps its data`, async (t) => {
    const env = { RELEASE: '1' };
    const compose = async (...args: string[]): Promise<string> => {
      const project = ['compose', '-p', name, '-f', join(import.meta.dirname, `${name}.yaml`)];
      const { code, stdout, stderr } = await nodes[0].daemon.cli([...project, ...args], { ...slow, env });
      assert.equal(code, 0, `${args.join(' ')}\n${stdout}${stderr}`);
      return stdout.trim().replaceAll(/\s+/g, ' ');
    };
    const sh = (script: string) => compose('exec', '-T', service, 'timeout', '60', 'sh', '-ec', script);
    const expectData = () => eventually('the data', async () => assert.equal(await sh(read), expected));
    /** All containers must start again, and keep the template's value. */
    const through = (what: string, template: string, disrupt: () => Promise<unknown>) =>
      step(t, `through ${what}`, async () => {
        const [kept, starts] = [await running(template), await running('{{.State.StartedAt}}')];
        await disrupt();
        await eventually('new runs', async () => {
          const fresh = new Set(await running('{{.State.StartedAt}}')).difference(new Set(starts));
          assert.equal(fresh.size, starts.length);
        });
        await expectData();
        assert.deepEqual(await running(template), kept);
      });
    t.after(async () => {
      if (!t.passed)
        t.diagnostic(`logs: ${await saveLogs(nodes, name)}\n${await compose('logs', '-n', '15')}`);
      await compose('down', '-v', '-t', '1');
    });

    await compose('up');
    await eventually('the write', async () => {
      await sh(write);
    });
    await expectData();
    await through('a crash', '{{.Id}}', async () => {
      for (const pid of await running('{{.State.Pid}}'))
        if (pid !== '0') process.kill(Number(pid), 'SIGKILL');
    });
    await through('a restart', '{{.Id}}', () => compose('restart'));
    await through('a stop', '{{.Id}}', () => compose('stop').then(() => compose('start')));
    env.RELEASE = '2';
    await through('an update', '{{.Config.Hostname}}', () => compose('up'));
    await through('a reboot', '{{.Id}}', () => Promise.all(nodes.map(reboot)));
  });
}
