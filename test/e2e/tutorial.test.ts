/**
 * Runs the tutorial's commands on three fresh servers, and compares their output with the page.
 * @needs ssh
 */
import assert from 'node:assert/strict';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { projectRoot } from '../../tools/imports/check.ts';
import { builtBinary } from '../support/swarmd-command.ts';
import { waitFor } from '../support/wait.ts';
import { Engine } from './lib/engine.ts';
import { makeTestBed } from './lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from './lib/images.ts';
import { setUpSsh } from './lib/ssh-hosts.ts';

const page = readFileSync(join(projectRoot, 'docs/start/tutorial.md'), 'utf8');

function blocks(language: string): string {
  return [...page.matchAll(/^```(\w+)\n([^]*?)^```$/gm)]
    .map(([, kind, text]) => (kind === language ? text : ''))
    .join('');
}

/** The test's servers have no systemd. */
const WITHOUT_SYSTEMD = { './swarmd-linux-x64 install': ' --no-service', 'swarmd init': ' --detach' };
/** A reader takes some seconds between commands, so those that only look may be repeated. */
const READS = /^curl |^swarmd \w+ (ls|ps|ca)\b/;

test('the tutorial works as written', async (t) => {
  const bed = await makeTestBed({ hosts: 3 });
  t.after(() => bed.remove());
  const laptop = await setUpSsh(bed);
  const [first] = bed.hosts;
  await Promise.all(
    bed.hosts.map(async (server) => {
      const engine = new Engine(server);
      await engine.start();
      await makeBusyboxImage(engine);
      await engine.call({ method: 'POST', path: `/images/${BUSYBOX_IMAGE}/tag?repo=busybox&tag=1.37` });
      await laptop.ssh(server, `ln -s ${engine.socketPath} /run/docker.sock`);
    }),
  );
  await laptop.ssh(first, `mkdir .ssh; cp ${bed.client.directory}/ssh_config .ssh/config`);
  copyFileSync(builtBinary(), join(first.directory, 'home/root/swarmd-linux-x64'));
  writeFileSync(join(first.directory, 'home/root/compose.yaml'), blocks('yaml'));

  const steps = blocks('console').split(/^\$ /m).slice(1);
  assert.ok(steps.length > 15);
  for (const step of steps) {
    const [line, ...shown] = step.trimEnd().split('\n');
    const command =
      line.replaceAll(/server(\d)/g, (_, n) => bed.hosts[n - 1].address) + (WITHOUT_SYSTEMD[line] ?? '');
    const patterns = shown.map((text) =>
      text
        .split(/ ?… ?/)
        .map((part) => RegExp.escape(part))
        .join('.*'),
    );
    const run = async (): Promise<true> => {
      const { code, stdout, stderr } = await laptop.exec(['ssh', `root@${first.address}`, command]);
      const printed = `${stdout}${stderr}`;
      assert.equal(code, line.endsWith('# fails') ? 1 : 0, `${line}\n${printed}`);
      assert.match(printed, new RegExp(patterns.join('\n')), `${line}\n${printed}`);
      return true;
    };
    await (READS.test(line) ? waitFor(line, run) : run());
  }
});
