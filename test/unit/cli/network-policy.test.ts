import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManagedCli } from '../../support/fixtures/managed-cli.ts';

test('flags set, replace and remove a policy, and bad ones are refused', async (t) => {
  const cli = await ManagedCli.start(t);
  const run = async (words: string): Promise<string> => {
    const { stdout, stderr } = await cli.run(...words.split(' '));
    return stdout + stderr;
  };
  const create = (flags: string) => run(`service create -d --no-resolve-image --name db ${flags} db:1`);
  const shown = async () =>
    (await run('service inspect --pretty db')).match(/Allow .*/g)?.map((line) => line.replace(/ +/g, ' '));
  await run('network create n');
  assert.match(await create('--allow-from web'), /the service has none/);
  assert.match(await create('--network host --allow-from web'), /overlay networks only/);
  assert.match(await create('--network n --allow-from web,80'), /invalid part "80"/);
  assert.match(await create('--network n --allow-to 10.0.0.0/8,except=11.0.0.0/16'), /not a smaller range/);
  const rule = 'web,10.0.0.0/8,except=10.1.0.0/16,port=53/udp';
  await create(`--network n --allow-from ${rule} --allow-to none`);
  assert.deepEqual(await shown(), [`Allow from: ${rule}`, 'Allow to: none']);
  await run('service update -d --allow-from any db');
  assert.deepEqual(await shown(), ['Allow to: none']);
  await run('service update -d --allow-to any db');
  assert.equal(await shown(), undefined);
});
