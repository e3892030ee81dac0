import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { inBuildOrder } from '../../../src/projects/build-order.ts';
import { withSkippedBuilds } from '../../../src/projects/builds.ts';
import { buildxCommand } from '../../../src/builds/builders.ts';
import { contextPaths } from '../../../src/builds/context.ts';
import type { StackPlan } from '../../../src/stacks/compose/load-stack.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const recipeOf = ({ builds }: StackPlan) => [...inBuildOrder(builds).values()].at(-1) ?? assert.fail();
const keysOf = ({ warnings }: StackPlan) => warnings.map(({ key }) => key);

describe('build sections', () => {
  it("give a service without an image Compose's name", () => {
    const plan = load('services:\n  Web:\n    build: ./web', { stack: 'shop' });
    assert.deepEqual([plan.services[0]?.task.container.image, plan.builds[0]?.line], ['shop-web', 3]);
    assert.equal(recipeOf(plan).context, '/cwd/web');
  });

  it('reach the builder with every setting', () => {
    const text = `
services:
  web:
    image: web:1
    build:
      context: web
      dockerfile: ../Dockerfile
      args: [A=1, SET, UNSET]
      labels: {l: v}
      target: final
      network: host
      platforms: [linux/arm64]
      shm_size: 1k
      no_cache: true
      pull: true
      tags: [web:2]
      cache_from: [web:0]
      cache_to: [type=inline]
      extra_hosts: [db=10.0.0.1]
      ssh: [default]
      secrets: [key, {source: token, target: npm}]
      additional_contexts: {base: 'service:base', docs: ./docs}
  base: {build: .}
secrets: {key: {file: 'a,b'}, token: {environment: TOKEN}}`;
    const plan = load(text, { env: { SET: 's', TOKEN: 'hidden' }, files: { '/cwd/a,b': 'k' } });
    const { args, env } = buildxCommand('web:1', recipeOf(plan));
    assert.deepEqual(args.slice(4), [
      ...['--file=/cwd/Dockerfile', '--tag=web:1', '--tag=web:2', '--build-arg=A=1', '--build-arg=SET=s'],
      ...['--label=l=v', '--build-context=base=docker-image://stack-base', '--build-context=docs=/cwd/docs'],
      ...['--target=final', '--network=host', '--platform=linux/arm64', '--shm-size=1024'],
      ...['--cache-from=web:0', '--cache-to=type=inline', '--add-host=db:10.0.0.1'],
      ...['--secret="id=key","src=/cwd/a,b"', '--secret="id=npm","env=SWARMD_BUILD_SECRET_1"'],
      ...['--ssh=default', '--no-cache', '--pull', '--', '/cwd/web'],
    ]);
    assert.deepEqual([env, keysOf(plan)], [{ SWARMD_BUILD_SECRET_1: 'hidden' }, []]);
  });

  it('warn of what cannot be honored, and of being skipped', () => {
    const plan = load('services: {web: {image: x, build: {privileged: true, platforms: [a/b, a/c]}}}');
    assert.deepEqual(
      keysOf(withSkippedBuilds(plan)).map((key) => key.replace('services.web.', '')),
      ['build.privileged', 'build.platforms', 'build'],
    );
  });

  it('fail with file and line, but beside an image only when they are built', () => {
    const error = /compose\.yml:4: unknown key "services\.web\.build\.contxt"/;
    assert.throws(() => load('services:\n  web:\n    user: x\n    build: {contxt: .}'), error);
    const plan = load('services:\n  web:\n    image: x\n    build: {contxt: .}');
    assert.throws(() => recipeOf(plan), error);
  });

  it('reject a cycle of contexts', () => {
    const plan = load('services:\n  a: {build: {additional_contexts: [x=service:a]}}');
    assert.throws(() => recipeOf(plan), /compose\.yml:2: .* cycle: a -> a/);
  });
});

it('a context leaves out what .dockerignore names, keeps its exceptions, and follows no link', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'swarmd-context-'));
  t.after(() => rmSync(root, { recursive: true }));
  for (const path of ['a.log', 'A.LOG', 'src/b.log', 'src/c.tmp', 'vendor/keep/x', 'vendor/y', '.git/z']) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), '');
  }
  symlinkSync('src', join(root, 'link'));
  const ignored = '# comment\r\n*.log \r\n**/*.tmp\r\n/.git/\r\nvendor\r\n!vendor/keep\r\n';
  assert.deepEqual(await Array.fromAsync(contextPaths(root, ignored)), [
    'A.LOG',
    'link',
    'src',
    'src/b.log',
    'vendor/keep',
    'vendor/keep/x',
  ]);
});
