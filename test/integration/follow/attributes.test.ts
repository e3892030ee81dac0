/**
 * The files of a commit with `.gitattributes`, compared with those of a clone.
 * @needs git
 */
import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import {
  CommitFiles,
  FILE_BYTES_MAX,
  ROOT,
} from '../../../src/manager/controllers/follow/git/commit-files.ts';
import { openObjects } from '../../../src/manager/controllers/follow/git/git-objects.ts';
import { localGitEnvironment } from '../../../src/manager/controllers/follow/git/git.ts';
import { TestRepository } from '../../support/git-repository.ts';

const root = mkdtempSync(join(tmpdir(), 'swarmd-attributes-'));
after(() => rmSync(root, { recursive: true, force: true }));
const TEXT = 'é $Id$\nb\n';
const newRepository = () => new TestRepository(mkdtempSync(join(root, 'origin-')));

/** Stores the files as they are given, whatever their attributes say. */
function committed(files: Record<string, string>, repository = newRepository()) {
  repository.commit('Files', { ...files, '.git/info/attributes': '* -text -ident !working-tree-encoding' });
  const directory = mkdtempSync(join(root, 'work-'));
  repository.git('clone', '--bare', '.', join(directory, 'repository'));
  process.chdir(directory);
  Object.assign(process.env, localGitEnvironment(directory), { GIT_TRACE: join(directory, 'trace') });
  const objects = openObjects('HEAD', () => null);
  return { repository, directory, objects, files: new CommitFiles(objects) };
}

function assertLikeClone(given: Record<string, string>, processes: number): void {
  const { repository, directory, files } = committed(given);
  repository.git('clone', '.', join(directory, 'clone'));
  for (const listed of [ROOT, `${ROOT}/off`]) files.list(listed);
  for (const name of Object.keys(given)) {
    const cloned = readFileSync(join('clone', name));
    assert.equal(files.stat(join(ROOT, name))?.size, cloned.length, name);
    assert.deepEqual(files.read(join(ROOT, name)), cloned, name);
  }
  assert.equal(readFileSync('trace', 'utf8').match(/built-in: git/g)?.length, processes);
}

test('converted files equal those of a clone, with two more processes for all of them', () => {
  const names = [
    ...['bat', 'auto', 'id', 'utf16', 'latin', 'unknown', 'macro', 'old', 'plain'].map((end) => `a.${end}`),
    ...[' a', 'a\nb\r', '"a\\', ':a', '-é *', 'off/a', 'off/on/a', 'lf/a'].map((name) => `${name}.bat`),
    ...['top', 'sub/top', 'bom/a', 'bom/b', 'sub/.gitattributes/a.bat'],
  ];
  const many = Array.from({ length: 50 }, (_, index) => [`many/${index}/a.bat`, `${index}\n`]);
  const attributes = [
    '[attr]windows text eol=crlf ident',
    '*.bat eol=crlf export-ignore',
    '*.auto text=auto eol=crlf',
    '*.id ident',
    '*.utf16 working-tree-encoding=UTF-16LE-BOM eol=crlf',
    '*.latin working-tree-encoding=ISO-8859-1',
    '*.unknown working-tree-encoding=unknown',
    '*.macro windows',
    '*.old -crlf eol=crlf',
    '/top windows -working-tree-encoding',
  ];
  const given = {
    ...Object.fromEntries([...names.map((name) => [name, TEXT]), ...many]),
    '.gitattributes': attributes.join('\r\n'),
    'off/.gitattributes': '* binary',
    'off/on/.gitattributes': '* windows',
    'lf/.gitattributes': '* eol=lf',
    'bom/.gitattributes': '\uFEFFa ident\nb ident',
    [`${'x'.repeat(240)}.bat`]: TEXT,
    'empty.bat': '',
    'long.bat': TEXT.repeat(50_000),
    'mixed.bat': 'a\r\nb\n',
    'mixed.auto': 'a\r\nb\n',
    'binary.auto': 'a\0\n',
  };
  assertLikeClone(given, 4);
});

test('attributes that convert nothing on Linux start no process', () => {
  assertLikeClone({ '.gitattributes': '* text=auto\nb text eol=lf', a: TEXT, b: 'a\r\n' }, 2);
});

test('a filter does not run even if it is configured, and a converted LFS pointer is refused', () => {
  const { repository, directory, files } = committed({
    '.gitattributes': '* filter=lfs working-tree-encoding=UTF-16LE',
    a: 'a',
    pointer: 'version https://git-lfs.github.com/spec/v1\noid sha256:0\n',
  });
  repository.git('-C', join(directory, 'repository'), 'config', 'filter.lfs.smudge', 'touch "$HOME/ran"');
  assert.equal(files.read(`${ROOT}/a`).toString(), 'a\0');
  assert.throws(() => files.read(`${ROOT}/pointer`), /pointer is kept in Git LFS/);
  assert.ok(!existsSync('ran'));
});

test('limits count the converted size, and other files are read after a refusal', () => {
  const { repository, objects, files } = committed({
    '.gitattributes': '* eol=crlf\nbad working-tree-encoding',
    large: '\n'.repeat(FILE_BYTES_MAX / 2 + 1),
    bad: TEXT,
    a: 'a\n',
    b: 'b\n',
  });
  assert.deepEqual(files.readFile(`${ROOT}/large`), { ok: false, reason: 'large is larger than 4 MiB' });
  assert.throws(() => files.read(`${ROOT}/bad`), /names no encoding for bad;/);
  const idOf = (name: string) => repository.git('rev-parse', `HEAD:${name}`);
  const file = { path: 'b', id: idOf('b'), attributes: [{ directory: '', id: idOf('.gitattributes') }] };
  assert.deepEqual(objects.attributes?.convert(file, 2), { size: 3, content: null });
  assert.equal(files.read(`${ROOT}/a`).toString(), 'a\r\n');
});

test('a link is not converted, and its target has its own attributes', () => {
  const repository = newRepository();
  symlinkSync('$Id$', join(repository.path, 'link'));
  const { files } = committed({ '.gitattributes': 'link ident', $Id$: TEXT }, repository);
  assert.equal(files.stat(`${ROOT}/link`)?.size, 4);
  assert.deepEqual(files.readFile(`${ROOT}/link`), { ok: true, value: Buffer.from(TEXT) });
});

test('a bound directory has a new version when attributes above it change that affect conversion', () => {
  const versionWith = (more: Record<string, string>) =>
    committed({ 'app/conf/a': TEXT, '.gitattributes': '* text', ...more }).files.versionOf(
      `${ROOT}/app/conf`,
    );
  const before = versionWith({});
  assert.deepEqual(versionWith({ 'other/.gitattributes': '* ident' }), before);
  assert.deepEqual(versionWith({ '.gitattributes': '* text\n*.js linguist-vendored' }), before);
  assert.deepEqual(versionWith({ 'app/.gitattributes': '* linguist-vendored' }), before);
  // The last two would end a conversion that a file inside the directory asks for.
  for (const line of ['* ident', '* -text', '* binary'])
    assert.notDeepEqual(versionWith({ '.gitattributes': `* text\n${line}` }), before);
  const macro = { '.gitattributes': '[attr]dos eol=crlf' };
  assert.notDeepEqual(versionWith({ ...macro, 'app/.gitattributes': '* dos' }), versionWith(macro));
});
