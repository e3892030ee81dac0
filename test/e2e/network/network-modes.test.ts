/**
 * Each network mode on two hosts without an engine: a missing kernel feature costs only the client's source address, or
 * the in-kernel path.
 *
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { callEngineJson } from '../../../examples/voting/lib/engine-api.ts';
import { makeTestBed, type TestBed } from '../lib/hosts.ts';
import {
  makePlace,
  type Place,
  type PlainNode,
  PORT,
  route,
  startPlainNode,
  VIRTUAL_IP,
} from '../lib/plain-nodes.ts';

const SPARE = '10.16.1.99';

let bed: TestBed;

before(async () => {
  bed = await makeTestBed({ hosts: 2 });
  const directory = join(bed.directory, 'www/cgi-bin');
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'who'), '#!/bin/sh\necho\necho $REMOTE_ADDR\n', { mode: 0o755 });
});

after(() => bed.remove());

/** The address under which the task sees a caller. */
async function seen(
  caller: { run(argv: readonly string[]): Promise<string> },
  enter: readonly string[],
  host: string,
): Promise<string> {
  const argv = [
    ...enter,
    'curl',
    '-sS',
    '-m',
    '5',
    '--retry',
    '3',
    '--retry-all-errors',
    `http://${host}:${PORT}/cgi-bin/who`,
  ];
  return (await caller.run(argv)).trim().replace(/^\[?(::ffff:)?([^\]]*)\]?$/, '$2');
}

test('virtual IPs and published ports in every network mode', async (t) => {
  const modes = [
    { lacks: '', virtualIp: '10.16.1.13', client: '10.78.0.5' },
    { lacks: 'bridge-nf-call', virtualIp: '10.16.1.2', client: '10.78.0.5' },
    { lacks: '^ip -batch', virtualIp: '10.16.1.13', client: '10.16.0.2' },
    { lacks: '^nft -c', virtualIp: null, client: '10.16.0.2' },
  ] as const;
  let places: readonly Place[] | null = null;
  for (const { lacks, virtualIp, client } of modes) {
    await t.test(lacks === '' ? 'nothing is missing' : `without what "${lacks}" asks for`, async () => {
      // The previous mode's rules would keep working otherwise.
      for (const host of bed.hosts) await host.run(['nft', 'flush', 'ruleset']);
      const nodes: PlainNode[] = [];
      for (const host of bed.hosts) nodes.push(await startPlainNode(bed, host, lacks));
      const [one, two] = nodes as [PlainNode, PlainNode];
      await route(nodes, []);
      const serve = ['busybox', 'httpd', '-f', '-p', String(PORT), '-h', join(bed.directory, 'www')];
      places ??= [await makePlace(two, 2, serve), await makePlace(one, 3, ['sleep', 'infinity'])];
      const [task, caller] = places as [Place, Place];
      if (lacks === 'bridge-nf-call') {
        for (const { host } of nodes)
          await host.run(['sysctl', '-qw', 'net.bridge.bridge-nf-call-iptables=0']);
      }
      await route(nodes, [task], {
        spareAddresses: [{ networkId: one.networks[1].id, address: `${SPARE}/24` }],
      });
      const { virtualIps } = await callEngineJson<{ virtualIps: boolean }>(one.agent, {
        method: 'GET',
        path: '/status',
      });
      assert.equal(virtualIps, virtualIp !== null);
      for (const address of virtualIp === null ? [] : [VIRTUAL_IP, SPARE])
        assert.equal(await seen(one.host, caller.enter, address), virtualIp);
      assert.equal(await seen(bed.client, [], one.host.address), client);
      for (const node of nodes) await node.process.stop();
    });
  }
});
