/**
 * Test beds leave nothing on the machine. Other tests would disturb this file, so it runs by itself.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { test } from 'node:test';
import { waitFor } from '../support/wait.ts';
import { Engine } from './lib/engine.ts';
import { makeLocalBed, makeTestBed, type TestBed } from './lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from './lib/images.ts';

test('an engine on the network of the machine is reached at its containers, and leaves no device', async () => {
  const bridges = (): string =>
    execFileSync('ip', ['-br', 'link', 'show', 'type', 'bridge'], { encoding: 'utf8' });
  // A new bed first removes what dead test processes have left.
  const bed = await makeLocalBed();
  const before = bridges();
  try {
    const engine = new Engine(bed.hosts[0] as TestBed['hosts'][number]);
    await engine.start();
    await makeBusyboxImage(engine);
    const id = await engine.runContainer({
      Image: BUSYBOX_IMAGE,
      Cmd: ['httpd', '-f', '-p', '80', '-h', '/etc'],
    });
    const { NetworkSettings: network } = await engine.callJson<{ NetworkSettings: { IPAddress: string } }>({
      method: 'GET',
      path: `/containers/${id}/json`,
    });
    const answer = await waitFor(
      'the container',
      async () => await fetch(`http://${network.IPAddress}/group`),
    );
    assert.equal(await answer.text(), 'root:x:0:\n');
    await engine.removeContainers();
    await engine.stop();
    assert.equal(bridges(), before);
  } finally {
    bed.remove();
  }
  assert.equal(existsSync(bed.directory), false);
});

test('what a dead test process left behind is removed by the next one', async () => {
  const script = `
    import { makeTestBed } from '${new URL('./lib/hosts.ts', import.meta.url).pathname}';
    const bed = await makeTestBed({ hosts: 1 });
    bed.hosts[0].spawn(['sleep', '1000'], 'sleeper');
    process.stdout.write(bed.directory);
    process.kill(process.pid, 'SIGKILL');`;
  const dead = spawnSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' });
  assert.equal(dead.signal, 'SIGKILL', dead.stderr);
  assert.ok(existsSync(dead.stdout), 'the dead process left its directory');
  const bed = await makeTestBed({ hosts: 1 });
  try {
    assert.equal(existsSync(dead.stdout), false);
    assert.deepEqual(
      readdirSync('/run/netns').filter((name) => name.startsWith(`sb${dead.pid}-`)),
      [],
    );
  } finally {
    bed.remove();
  }
});
