/**
 * Docker's own command against swarmd: the same answers as Docker's Swarm mode gave.
 *
 * The recorded answers are of the commands in test/support/docker/steps.ts; test/support/docker/record.ts writes them
 * anew. A difference is either listed here, as docs/reference/docker-compatibility.md explains it, or a defect.
 *
 * @needs docker
 */
import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, test } from 'node:test';
import { startApiNode } from '../support/api-node.ts';
import {
  answersFile,
  clientVersion,
  meantDifferences,
  unexpectedDifferences,
} from '../support/docker/responses.ts';
import { type Answer, answersOf, DockerSide } from '../support/docker/side.ts';
import { steps } from '../support/docker/steps.ts';
import { runTasks } from '../support/task-runner.ts';

const ENGINE = '20.10.24-test';

/** Commands looked for: Debian's, and a newer one beside it. */
const commands = ['/usr/bin/docker', '/usr/local/bin/docker'].filter(existsSync);

// Both at a time: most of it is waiting for services to be stable.
describe('docker’s command', { concurrency: true }, () => {
  for (const command of commands) {
    it(`${command} behaves as with Docker’s Swarm mode`, async (t) => {
      const version = await clientVersion(command);
      const file = answersFile(version);
      if (!existsSync(file)) {
        console.log(
          `notice: there is no recording of docker ${version}; test/support/docker/record.ts makes one`,
        );
        return;
      }
      const api = await startApiNode();
      t.after(() => api.close());
      t.after(runTasks(api, ENGINE));
      const directory = mkdtempSync(join(tmpdir(), 'swarmd-docker-cli-'));
      t.after(() => rmSync(directory, { recursive: true }));
      const side = new DockerSide({
        command,
        socketPath: api.socketPath,
        hostname: 'vm',
        directory,
        own: { [ENGINE]: '<engine version>' },
      });
      const found = await answersOf(side, steps);
      const expected = JSON.parse(readFileSync(file, 'utf8')) as Record<string, Answer>;
      assert.deepEqual(
        Object.keys(found),
        Object.keys(expected),
        'the steps are not those that were recorded',
      );
      const unexpected = unexpectedDifferences(expected, found);
      assert.deepEqual(unexpected, []);
    });
  }
});

test('every difference is explained to users', () => {
  const page = readFileSync(new URL('../../docs/reference/docker-compatibility.md', import.meta.url), 'utf8');
  for (const [reason] of meantDifferences) assert.ok(page.replace(/\s+/g, ' ').includes(reason), reason);
});
