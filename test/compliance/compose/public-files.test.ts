/**
 * Public compose files mean to the loader what they mean to the real Compose.
 *
 * @needs compose
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { dataPath, readVectors } from '../../support/shared-data.ts';
import { assertSameStack, composeConfig, loadProject, type Project } from './reference.ts';

/** The files that Compose accepts and swarmd refuses, by the start of their name. */
const REFUSED: Readonly<Record<string, RegExp>> = {
  // Compose reads the file only when it creates the container.
  171: /configs\.prometheus\.file: no such file/,
};

/** The files that both accept and read differently, with a part of the difference. */
const DIFFERENT: Readonly<Record<string, RegExp>> = {
  // Compose miscounts the braces in `${NODE_ID:-{{.Node.ID}}}`, and leaves one in the value.
  147: /NODE_ID=1000\}/,
  // Compose adds a dependency on a service whose namespaces or volumes are shared; here the node orders their start.
  '053': /- +service: 'stack_zot'/,
  173: /- +service: 'stack_ngrok-echo'/,
};

const directory = dataPath('compose');
const cases = readVectors<{ id: string; file: string; env: Record<string, string> }>('stack-deploy');

describe('a public file that Compose accepts', {
  skip: directory === null || cases === null,
  concurrency: 2,
}, () => {
  for (const { id, file, env } of cases ?? [])
    it(`${id} is read alike, or refused for its listed reason`, async () => {
      const project: Project = { files: [`${directory}/${file}`], env };
      const output = await composeConfig(project);
      const reason = REFUSED[id.slice(0, 3)];
      const plan = loadProject(project);
      if (output === null) assert.equal(reason, undefined, 'it is listed, but Compose refuses it too');
      else if (plan instanceof SwarmdError) assert.match(plan.message, reason ?? /^$/);
      else {
        assert.equal(reason, undefined, 'it is listed, but loads');
        const difference = DIFFERENT[id.slice(0, 3)];
        if (difference === undefined) assertSameStack(project, plan, output);
        else assert.throws(() => assertSameStack(project, plan, output), difference);
      }
    });
});
