/** `test/e2e/follow/dockerignore.test.ts` compares such patterns with BuildKit itself. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { contextPaths } from '../../../src/builds/context.ts';
import { parseDockerignore } from '../../../src/builds/dockerignore.ts';
import { filesOf } from '../../support/fixtures/builds.ts';

const PATHS = ['#1', '.pem', 'a/(dev)/c', 'a/+x', 'a/b/c', 'a/k.pem', 'c', 'é😀'];
const files = filesOf(Object.fromEntries(PATHS.map((path) => [path, ''])));

async function excluded(patterns: string, opened: string[] = []): Promise<string> {
  const list = (directory: string) => {
    opened.push(directory);
    const isDirectory = (name: string): boolean => files.stat(`${directory}/${name}`).type === 'directory';
    return files.list(directory, Infinity).map((name) => ({ name, isDirectory: () => isDirectory(name) }));
  };
  const kept = await Array.fromAsync(contextPaths('/cwd', patterns, list));
  return PATHS.filter((path) => !kept.includes(path)).join(' ');
}

test('patterns have the meaning that Docker gives them', async () => {
  for (const [patterns, expected] of Object.entries({
    '**.pem': '.pem a/k.pem',
    '**.pe?': '.pem',
    'a/(dev)\n*/+x': 'a/(dev)/c a/+x',
    '#1': '',
    ' #1\r\n/./a/../c/': '#1 c',
    '??': '#1 é😀',
    '[!c]': 'c',
    '[[:punct:]]\\d': '#1',
    '*.{pem,key}': '',
    'a\n! **/c': 'a/+x a/k.pem',
    '!a/b\na/b': 'a/b/c',
    'a/b**': 'a/b/c',
  }))
    assert.equal(await excluded(patterns), expected, patterns);
});

test('an excluded directory is opened only for an exception that may apply in it', async () => {
  const opened: string[] = [];
  await excluded('a\n!a/b/*\n!c*', opened);
  assert.deepEqual(opened, ['/cwd', '/cwd/a', '/cwd/a/b']);
});

test('an invalid pattern is refused with its line', () => {
  for (const pattern of ['[a', 'bin\\', 'obj\\Release', '!', '[z-a]'])
    assert.throws(() => parseDockerignore(`a\n${pattern}`), { code: 'COMPOSE', message: /^line 2 of / });
});

test('a pattern with many wildcards is no trap', () => {
  assert.equal(parseDockerignore(`${'*a'.repeat(40)}b`).judge('a'.repeat(250)).isExcluded, false);
});

test('an exception with an alternative is looked for in every directory, as BuildKit does', () => {
  const mayKeep = (exception: string) => parseDockerignore(`*\n!${exception}`).mayKeepBelow('b');
  assert.deepEqual([mayKeep('a*|b/c'), mayKeep('a*/c')], [true, false]);
});
