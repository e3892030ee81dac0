/** Packages of another architecture, which `npm ci` does not install: Node itself and prebuilt addons. */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { lockedPackage, root } from './project.ts';

const CACHE = join(root, 'node_modules/.cache/swarmd');

/** The directory of the locked package `name`; downloads it and checks its digest if it is not installed. */
export function packageDirectory(name: string): string {
  const installed = join(root, 'node_modules', name);
  if (existsSync(join(installed, 'package.json'))) return installed;
  const { version, integrity } = lockedPackage(`node_modules/${name}`);
  const cached = join(CACHE, `${name.replace('/', '+')}@${version}`);
  if (existsSync(cached)) return cached;
  mkdirSync(CACHE, { recursive: true });
  const work = mkdtempSync(join(CACHE, 'download-'));
  try {
    const pack = ['pack', `${name}@${version}`, '--prefer-offline', '--loglevel=error'];
    execFileSync('npm', [...pack, '--pack-destination', work], { cwd: root, stdio: 'pipe' });
    const archive = join(work, readdirSync(work)[0] ?? '');
    if (`sha512-${hash('sha512', readFileSync(archive), 'base64')}` !== integrity)
      throw new Error(`${name}@${version} does not have the digest that package-lock.json pins`);
    const unpacked = join(work, 'unpacked');
    mkdirSync(unpacked);
    execFileSync('tar', ['-xzf', archive, '--no-same-owner', '--strip-components=1', '-C', unpacked]);
    renameSync(unpacked, cached);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
  return cached;
}
