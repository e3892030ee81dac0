/**
 * etcd's scripted clusters, run on this consensus core: every command's output must be the script's, except
 * for the lines of etcd's logger.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { readDataFiles } from '../support/shared-data.ts';
import { parseScript, withoutLogLines } from './datadriven.ts';
import { ScriptedCluster } from './interaction.ts';

describe('etcd interaction scripts', () => {
  for (const [name, text] of readDataFiles('etcd-raft/interaction', '.txt')) {
    const cases = parseScript(name, text);
    test(name, () => {
      assert.ok(cases.length > 2, 'the script was read');
      const cluster = new ScriptedCluster();
      for (const script of cases) {
        const { place, command, expected } = script;
        assert.equal(cluster.run(script), withoutLogLines(expected), `${place} ${command}`);
      }
    });
  }
});
