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
const REFUSED: Readonly<Record<string, RegExp>> = {};

const directory = dataPath('compose');
const cases = readVectors<{ id: string; file: string; env: Record<string, string> }>('stack-deploy');

describe('a public file that Compose accepts', { skip: directory === null || cases === null, concurrency: 2 }, () => {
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
        assertSameStack(project, plan, output);
      }
    });
});
