import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { projectRoot } from '../../../../../tools/imports/check.ts';

test('the engine client is loaded without its parts for SSH and builds', () => {
  const library = JSON.stringify(join(projectRoot, 'src/worker/runtime/docker/dockerode.ts'));
  const script = `
    const { engineClient } = await import(${library});
    const client = engineClient({ socketPath: '/nowhere' });
    const error = await client.ping().then(() => null, ({ code }) => code);
    const { createRequire } = await import('node:module');
    const files = Object.keys(createRequire(${library}).cache);
    console.log(JSON.stringify({ error, files }));`;
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' });
  const { error, files } = JSON.parse(output) as { error: string; files: string[] };
  assert.equal(error, 'ENOENT');
  assert.ok(files.some((file) => /dockerode/.test(file)));
  assert.deepEqual(
    files.filter((file) => /[\\/](ssh2|@grpc|protobufjs)[\\/]/.test(file)),
    [],
  );
});
