/**
 * The marks by which a stack knows a checkout again (ADR 169).
 * @needs git
 */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { checkoutMarks } from '../../../src/cli/checkout-marks.ts';
import type { CliEnv } from '../../../src/cli/context.ts';
import { TestRepository } from '../../support/git-repository.ts';

test("a work tree and a CI job's clone share a mark with another clone", () => {
  using root = mkdtempDisposableSync(join(tmpdir(), 'swarmd-marks-'));
  const marksOf = (owner: string): string[] =>
    checkoutMarks({ env: process.env } as CliEnv, join(root.path, owner, 'shop'), 'compose.yaml');
  const clone = (owner: string, url: string): TestRepository => {
    const repository = new TestRepository(join(root.path, owner, 'shop'));
    repository.git('remote', 'add', 'origin', url);
    return repository;
  };
  const first = clone('ann', 'git@git.example:shop.git');
  first.commit('Start', { 'compose.yaml': '' });
  first.git('worktree', 'add', '--detach', join(root.path, 'tree', 'shop'));
  clone('job', 'https://ci:token@git.example/shop.git');
  clone('bob', 'https://git.example/shop');
  assert.equal(marksOf('tree').at(-1), marksOf('ann').at(-1));
  assert.equal(marksOf('job').at(-1), marksOf('bob').at(-1));
});
