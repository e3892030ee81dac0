/** No file names a directory of the machine that it was written on, or an address that packages are downloaded from. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, globSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { projectRoot } from '../../../tools/imports/check.ts';

/** Top directories that every machine has, and that examples therefore use. */
const STANDARD = /^(etc|home|mnt|opt|root|run|srv|tmp|usr|var)$/;
/** Hosts of examples and tests: reserved names (RFC 2606), names without a domain, and IP addresses. */
const EXAMPLE_HOST = /(^|\.)(example(\.\w+)?|test|invalid|localhost)$|^[^.]*$|^[\d.]+$/;
const PACKAGE_PATH = /\.(tgz|tar\.\w+|deb|rpm|conda|whl|zip)$|\/(dists|pool|-)\//;

/** The paths in `text` that exist in the checkout, or around it if it is in a top directory of this machine's own. */
function machinePaths(text: string, checkout: string, exists: (path: string) => boolean): string[] {
  const top = checkout.split('/')[1] ?? '';
  const base = STANDARD.test(top) ? checkout : `/${top}`;
  const pattern = new RegExp(`(?<![\\w.}])${RegExp.escape(base)}/\\.?[\\w-]+(\\.\\w+)*`, 'g');
  return (text.match(pattern) ?? []).filter(exists);
}

/** The `sources` that `text` names, its URLs of package files, and the addresses that npm writes into a lock file. */
function downloadAddresses(text: string, sources: readonly string[]): string[] {
  return [
    ...sources.filter((source) => text.includes(source)),
    ...[...text.matchAll(/https?:\/\/([\w.-]+)([\w:/@%+~.-]*\w)?/g)]
      .filter(([, host = '', path = '']) => !EXAMPLE_HOST.test(host) && PACKAGE_PATH.test(path))
      .map(([url]) => url),
    ...(text.match(/(?<=^ +"resolved": ")[^"]+/gm) ?? []),
  ];
}

/** Where this machine's npm and apt download from, without the scheme. */
function configuredSources(): string[] {
  return [
    spawnSync('npm', ['config', 'get', 'registry']),
    spawnSync('apt-get', ['indextargets', '--no-release-info', '--format', '$(REPO_URI)']),
  ]
    .flatMap(({ stdout }) => String(stdout).match(/^https?:\S+/gm) ?? [])
    .map((address) => new URL(address))
    .map(({ host, pathname }) => `${host}${pathname}`.replace(/\/$/, ''))
    .filter((source) => /[:/]/.test(source) || !EXAMPLE_HOST.test(source));
}

test('no file names a path of this machine or a download address', () => {
  const sources = [...new Set(configuredSources())];
  const globs = [
    '{.ci,.github,bench,bin,catalogue,completions,docs,examples,packaging,src,test,tools}/**',
    '*.{md,json}',
    'NOTICE',
  ];
  const found = globSync(globs, { cwd: projectRoot })
    .filter((path) => statSync(join(projectRoot, path)).isFile())
    .flatMap((path) => {
      const text = readFileSync(join(projectRoot, path), 'utf8');
      return [...machinePaths(text, projectRoot, existsSync), ...downloadAddresses(text, sources)].map(
        (match) => `${path}: ${match}`,
      );
    });
  assert.deepEqual(found, []);
});

test('paths in and around a checkout are found, and examples are not', () => {
  assert.equal(machinePaths(`cd ${join(projectRoot, 'src')}`, projectRoot, existsSync).length, 1);
  const exists = (path: string): boolean => !path.endsWith('absent');
  assert.deepEqual(machinePaths('/top/beside/x /top/absent ../top/x /other/x', '/top/clone', exists), [
    '/top/beside',
  ]);
  assert.deepEqual(machinePaths('/opt/beside /opt/clone/src', '/opt/clone', exists), ['/opt/clone/src']);
});

test('configured sources, package files and locked addresses are found, and links and examples are not', () => {
  const host = `${crypto.randomUUID()}.internal`;
  assert.deepEqual(downloadAddresses(`--registry ${host}`, [host]), [host]);
  for (const text of [`https://${host}/a.tgz`, `http://${host}:81/dists/a`, '  "resolved": "a"'])
    assert.equal(downloadAddresses(text, []).length, 1, text);
  assert.deepEqual(downloadAddresses(`https://${host}/manual https://example.com/a.tgz`, []), []);
});
