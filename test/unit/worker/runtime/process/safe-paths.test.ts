/** Files of a process task never reach the node's own files through a link in an artifact. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { ConfigId, SecretId } from '../../../../../src/model/ids.ts';
import { unpackArtifacts } from '../../../../../src/worker/runtime/process/artifacts.ts';
import { writeConfigs, writeSecrets } from '../../../../../src/worker/runtime/process/files.ts';
import { makeTask, plainSetup } from '../../../../support/fixtures/worker.ts';

const root = mkdtempSync(join(tmpdir(), 'swarmd-links-'));
after(() => rmSync(root, { recursive: true, force: true }));

const id = 'c'.repeat(25);
const payloads = new Map([[id, Buffer.from('shipped')]]);
const setup = { ...plainSetup, configs: payloads, secrets: payloads };
const use = (name: string) => ({ name: 'c', file: { name, uid: '0', gid: '0', mode: 0o444 } });
const withConfig = (name: string) => ({ configs: [{ id: id as ConfigId, ...use(name) }] });

const writers: Record<string, (work: string, target: string) => Promise<void>> = {
  'a config': (work, target) =>
    writeConfigs(work, makeTask({ container: withConfig(target) }).spec.container, setup, null),
  'a secret': (work, target) => {
    const { container } = makeTask({ container: { secrets: [{ id: id as SecretId, ...use(target) }] } }).spec;
    return writeSecrets(`${work}-secrets`, work, container, setup, null);
  },
  'an artifact': (work, target) => {
    const artifacts = [{ source: 'config:c', target }];
    const { container } = makeTask({ container: { ...withConfig('/c'), artifacts } }).spec;
    return unpackArtifacts(work, { downloads: root, taskId: id, container, configs: payloads }, null);
  },
};

for (const [what, write] of Object.entries(writers)) {
  test(`${what} replaces a link, follows one within the task, and rejects one that leads out`, async () => {
    const host = mkdtempSync(join(root, 'host-'));
    const work = mkdtempSync(join(root, 'work-'));
    writeFileSync(join(host, 'app.conf'), 'mine');
    mkdirSync(join(work, 'v1'));
    symlinkSync('v1', join(work, 'current'));
    symlinkSync(host, join(work, 'etc'));
    symlinkSync(join(host, 'app.conf'), join(work, 'app.conf'));

    await write(work, '/app.conf');
    assert.equal(readFileSync(join(work, 'app.conf'), 'utf8'), 'shipped');
    await write(work, '/current/app.conf');
    assert.equal(readFileSync(join(work, 'v1/app.conf'), 'utf8'), 'shipped');
    await assert.rejects(write(work, '/etc/app.conf'), /links it to .*outside the task's directory/);
    assert.equal(readFileSync(join(host, 'app.conf'), 'utf8'), 'mine');
  });
}
