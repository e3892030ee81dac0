/** Builds the Debian package around an executable, with `dpkg-deb`. */
import { execFile } from 'node:child_process';
import { hash } from 'node:crypto';
import { chmod, mkdir, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import { systemErrorCode } from '../../src/base/errors.ts';
import { manPage } from '../../src/cli/output/man-page.ts';
import { systemEnv } from '../../src/cli/system-env.ts';
import { loadProgram } from '../../src/cli/program.ts';
import { completionFiles, configTemplate, unitFile } from '../../src/host/install/contents.ts';
import { CONFIG_FILE, packageLayout } from '../../src/host/install/paths.ts';
import { DEBIAN_ARCH, debFileName, debianVersion } from '../../src/host/remote/debian-package.ts';
import { readProgramFile } from '../../src/system/program.ts';

export interface DebOptions {
  /** Path of the executable. */
  readonly binary: string;
  readonly arch: 'x64' | 'arm64';
  readonly version: string;
  /** The text of the licences of everything in the executable. */
  readonly licenses: string;
  /** The directory to write to. */
  readonly out: string;
}

interface Entry {
  readonly path: string;
  readonly content: Buffer;
  readonly mode: number;
}

const SCRIPTS = ['preinst', 'postinst', 'prerm', 'postrm'];

/** Writes `swarmd_VERSION_ARCH.deb` and returns its path. */
export async function buildDeb(options: DebOptions): Promise<string> {
  const path = join(options.out, debFileName(options.version, options.arch));
  const root = await mkdtemp(join(tmpdir(), 'swarmd-deb-'));
  try {
    const data = await dataEntries(options);
    await writeTree(root, [...data, ...controlEntries(options, data)]);
    await mkdir(options.out, { recursive: true });
    // Every dpkg reads gzip, and xz takes more than a minute for the executable.
    const args = ['--root-owner-group', '-Zgzip', '-z6', '--build', root, `${path}.new`];
    await promisify(execFile)('dpkg-deb', args).catch((cause: unknown) => {
      if (systemErrorCode(cause) !== 'ENOENT') throw cause;
      throw new Error('the .deb needs dpkg-deb: install the package dpkg, or pass --only binary', { cause });
    });
    await rename(`${path}.new`, path);
    return path;
  } finally {
    await rm(root, { recursive: true, force: true });
    await rm(`${path}.new`, { force: true });
  }
}

function entry(path: string, content: string | Buffer, mode = 0o644): Entry {
  return { path, content: typeof content === 'string' ? Buffer.from(content) : content, mode };
}

async function dataEntries({ binary, version, licenses }: DebOptions): Promise<Entry[]> {
  const texts = [unitFile(packageLayout), ...completionFiles(packageLayout)];
  const compress = (text: string): Buffer => gzipSync(text, { level: 9 });
  return [
    entry(packageLayout.binary, await readFile(binary), 0o755),
    ...texts.map(({ path, text }) => entry(path, text)),
    entry(packageLayout.manPage, compress(await generateManPage(version))),
    entry(CONFIG_FILE, configTemplate()),
    entry('/usr/share/doc/swarmd/copyright', readProgramFile('packaging/deb/copyright')),
    entry('/usr/share/doc/swarmd/third-party-licenses.gz', compress(licenses)),
    entry('/usr/share/doc/swarmd/changelog.gz', compress(debianChangelog(version))),
    entry('/usr/share/doc/swarmd/NEWS.gz', compress(releaseNotes())),
    entry('/usr/share/lintian/overrides/swarmd', readProgramFile('packaging/deb/lintian-overrides')),
  ];
}

/** The changelog, then the pages of the earlier releases, newest first: an upgrade may skip a release. */
function releaseNotes(): string {
  const changelog = readProgramFile('CHANGELOG.md');
  const earlier = new Set(changelog.match(/docs\/releases\/[\d.]+md/g));
  return [changelog, ...[...earlier].map((page) => readProgramFile(page))].join('\n');
}

/** One entry in Debian's format, dated SOURCE_DATE_EPOCH or now. */
function debianChangelog(version: string): string {
  const epoch = process.env['SOURCE_DATE_EPOCH'];
  const date = epoch === undefined ? new Date() : new Date(Number(epoch) * 1000);
  return [
    `swarmd (${debianVersion(version)}) unstable; urgency=medium\n`,
    '  * The changes are listed in NEWS.gz.\n',
    ` -- ${maintainer()}  ${date.toUTCString().replace('GMT', '+0000')}\n`,
  ].join('\n');
}

async function generateManPage(version: string): Promise<string> {
  const createProgram = await loadProgram();
  const real = systemEnv();
  try {
    return manPage(createProgram({ cli: real.cli, exitCode: 0 }), version);
  } finally {
    real.close();
  }
}

function controlEntries({ version, arch }: DebOptions, data: readonly Entry[]): Entry[] {
  const fields = [
    'Package: swarmd',
    `Version: ${debianVersion(version)}`,
    `Architecture: ${DEBIAN_ARCH[arch]}`,
    `Maintainer: ${maintainer()}`,
    `Installed-Size: ${data.reduce((sum, { content }) => sum + Math.ceil(content.length / 1024), 0)}`,
  ];
  const sums = data
    .filter(({ path }) => path !== CONFIG_FILE)
    .map(({ path, content }) => `${hash('md5', content)}  ${path.slice(1)}\n`);
  return [
    entry('/DEBIAN/control', `${fields.join('\n')}\n${readProgramFile('packaging/deb/control')}`),
    entry('/DEBIAN/conffiles', `${CONFIG_FILE}\n`),
    entry('/DEBIAN/md5sums', sums.join('')),
    ...SCRIPTS.map((name) => entry(`/DEBIAN/${name}`, readProgramFile(`packaging/deb/${name}`), 0o755)),
  ];
}

/** Whoever distributes the package names themselves in the variables that Debian's tools read. */
function maintainer(): string {
  const { DEBFULLNAME: name = 'swarmd maintainers', DEBEMAIL: address = '' } = process.env;
  if (address === '') return name;
  return address.includes('<') ? address : `${name} <${address}>`;
}

/** Sets every mode, so that the builder's umask does not reach the package. */
async function writeTree(root: string, entries: readonly Entry[]): Promise<void> {
  for (const { path, content, mode } of entries) {
    await mkdir(dirname(join(root, path)), { recursive: true });
    await writeFile(join(root, path), content);
    await chmod(join(root, path), mode);
  }
  await chmod(root, 0o755);
  for (const found of await readdir(root, { recursive: true, withFileTypes: true })) {
    if (found.isDirectory()) await chmod(join(found.parentPath, found.name), 0o755);
  }
}
