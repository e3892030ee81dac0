/** The documentation against the repository: links, paths, command lines, compose examples and generated parts. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { errorMessage } from '../../../src/base/errors.ts';
import { loadStack } from '../../../src/stacks/compose/load-stack.ts';
import { readPackage } from '../../../src/stacks/compose/package/package.ts';
import { allCommands, commandTree } from '../../../tools/docs/commands.ts';
import { generatedPages } from '../../../tools/docs/generate.ts';
import { projectRoot, readSources, type SourceFile } from '../../../tools/imports/check.ts';

const pages = readSources('*.md', '{docs,examples}/**/*.md');
const FENCED = /^ *```(\w*)\n([^]*?)^ *```$/gm;

type Check = (page: SourceFile) => string[];

function problems(check: Check): string[] {
  return pages.flatMap((page) => check(page).map((problem) => `${page.path}: ${problem}`));
}

function captures(text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map(([, capture = '']) => capture);
}

function codeBlocks(text: string, languages: readonly string[]): string[] {
  return [...text.matchAll(FENCED)].flatMap(([, language = '', block = '']) =>
    languages.includes(language) ? [block] : [],
  );
}

function failureOf(action: () => unknown): string[] {
  try {
    action();
    return [];
  } catch (error) {
    return [errorMessage(error)];
  }
}

/** The anchors that GitHub derives from the headings. */
function anchorsOf(text: string): string[] {
  return captures(text.replaceAll(FENCED, ''), /^#+ (.*)$/gm).map((heading) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  );
}

const brokenLinks: Check = ({ path, text }) =>
  captures(text.replaceAll(FENCED, ''), /\]\((?!https?:)([^)\s]+)\)/g).filter((link) => {
    const [target = '', anchor] = link.split('#');
    const file = join(projectRoot, dirname(path), target);
    if (!existsSync(file)) return true;
    return (
      anchor !== undefined && !anchorsOf(target === '' ? text : readFileSync(file, 'utf8')).includes(anchor)
    );
  });

/** A path from the repository's root, or a `.ts` file in backticks, which may be the end of a path. Globs are skipped. */
const NAMED_PATH =
  /((?<![\w./~-])(?:src|test|tools|bench|bin|examples|packaging|docs|\.ci)\/[\w./-]*[\w/](?![\w./-]*\*)|(?<=`)[\w./-]+\.ts(?=`))/g;
const sources = readSources('{src,test,tools,bench,bin,examples}/**/*.ts').map(({ path }) => `/${path}`);

const missingPaths: Check = ({ text }) =>
  captures(text, NAMED_PATH).filter(
    (path) => !existsSync(join(projectRoot, path)) && !sources.some((source) => source.endsWith(`/${path}`)),
  );

const SWARMD_LINE = /^ *(?:\w*\$ )?(?:sudo |npx )?(?:swarmd|\.\/swarmd-linux-\w+) (.*)$/gm;

/** The arguments of each `swarmd` command in a code block, up to a comment or a shell operator. */
function commandLines(text: string): string[][] {
  const blocks = codeBlocks(text, ['', 'sh', 'console']).join('').replaceAll('\\\n', '');
  return captures(blocks, SWARMD_LINE).map((line) => {
    const words: string[] = line.match(/(?:"[^"]*"|'[^']*'|[^\s"'])+/g) ?? [];
    const end = words.findIndex((word) => /^[#|&>]|^<$/.test(word));
    return words.slice(0, end < 0 ? undefined : end).map((word) => word.replaceAll(/(["'])(.*?)\1/g, '$2'));
  });
}

/** Parses `args` with the real command tree, whose actions are replaced. */
function parse(args: readonly string[]): void {
  const program = commandTree();
  for (const command of allCommands(program).values()) command.action(() => {});
  // A group that takes arguments, such as `join-token`, has an action too.
  for (const group of program.commands) if (group.registeredArguments.length > 0) group.action(() => {});
  program.parse(args, { from: 'user' });
}

const invalidCommands: Check = ({ text }) =>
  commandLines(text).flatMap((args) =>
    failureOf(() => parse(args)).map((why) => `${args.join(' ')}: ${why}`),
  );

function composeExamples(text: string): string[] {
  return codeBlocks(text, ['yaml']).filter((block) => /^services:$/m.test(block));
}

/** The `.env` of the guides' running example. */
const DOT_ENV: Readonly<Record<string, string>> = { DB_PASSWORD: 'example' };

/** Throws if the file does not load, or loads with a warning. Variables are a package's options. */
function loadExample(text: string): void {
  const options = text.startsWith('x-package:') ? readPackage('example', text).options : undefined;
  const { warnings } = loadStack({
    sources: [{ file: 'example', text }],
    stack: 'shop',
    environment: (name) => (options?.has(name) ? (options.get(name)?.default ?? 'value') : DOT_ENV[name]),
    readFile: (path) => ({ ok: false, reason: `${path} is not part of the example` }),
    directory: '/srv/shop',
    home: undefined,
  });
  assert.deepEqual(warnings, []);
}

const invalidExamples: Check = ({ text }) =>
  composeExamples(text).flatMap((example) => failureOf(() => loadExample(example)));

/** The table rows that lack a limit or a link to a test. `brokenLinks` checks that the test exists. */
const incompletePromises: Check = ({ text }) =>
  captures(text, /^\| (?!promise \|)(.*) \|$/gm).filter(
    (row) => !/^[^|]+ \| \S[^|]* \| \[[^|]+\.test\.ts\)$/.test(row),
  );

describe('the documentation', () => {
  it('has no broken link or anchor', () => assert.deepEqual(problems(brokenLinks), []));

  it('has every page in its index, under a name in lower case', () => {
    const index = pages.find(({ path }) => path === 'docs/README.md') ?? assert.fail();
    const listed = captures(index.text, /\]\(([a-z\d./-]+(?:README)?\.md)\)/g).map((link) => `docs/${link}`);
    const manual = pages
      .map(({ path }) => path)
      .filter((path) => /^docs\/(?!README|internals\/adr)/.test(path));
    assert.deepEqual(
      manual.filter((path) => !listed.includes(path)),
      [],
    );
  });

  it('names only paths that exist', () => assert.deepEqual(problems(missingPaths), []));

  it('gives each guarantee a limit and a test', () => {
    const promises = pages.filter(({ path }) => path.includes('/guarantees'));
    assert.ok(promises.length > 1);
    assert.deepEqual(promises.flatMap(incompletePromises), []);
  });

  it('shows only command lines that parse', () => {
    assert.ok(pages.flatMap(({ text }) => commandLines(text)).length > 100);
    assert.deepEqual(problems(invalidCommands), []);
  });

  it('shows only compose files that load', () => {
    assert.ok(pages.flatMap(({ text }) => composeExamples(text)).length > 10);
    assert.deepEqual(problems(invalidExamples), []);
  });

  it('has up-to-date generated parts', () => {
    const stale = generatedPages().filter(({ current, expected }) => current !== expected);
    assert.deepEqual(
      stale.map(({ file }) => file.pathname),
      [],
      'run: npm run docs',
    );
  });
});

describe('the documentation checks', () => {
  const sh = (line: string): string => `\`\`\`sh\n${line}\n\`\`\`\n`;
  const service = (key: string): string => `\`\`\`yaml\nservices:\n  web: { image: web, ${key} }\n\`\`\`\n`;
  const mistakes: readonly (readonly [name: string, check: Check, text: string])[] = [
    ['a missing page', brokenLinks, '[a](docs/MISSING.md)'],
    ['a missing anchor', brokenLinks, '[a](docs/reference/limits.md#missing)'],
    ['an anchor that is only a shell comment', brokenLinks, `[a](#comment)\n${sh('# comment')}`],
    ['a missing path', missingPaths, 'Run `node bench/missing.ts --runs 1`.'],
    ['a missing file name', missingPaths, 'See `state/missing.ts`.'],
    ['a promise without a limit', incompletePromises, '| It holds. | | [a](a.test.ts) |'],
    ['a promise without a test', incompletePromises, '| It holds. | For a day. | [a](a.md) |'],
    ['an unknown command', invalidCommands, sh('sudo swarmd service launch web')],
    ['an unknown flag', invalidCommands, sh('swarmd service ls \\\n  --missing')],
    ['a missing argument', invalidCommands, sh('swarmd service rm   # web')],
    ['an invalid compose value', invalidExamples, service('ports: [x]')],
    ['a mistyped extension key', invalidExamples, service('x-probe: {}')],
  ];
  for (const [name, check, text] of mistakes) {
    it(`find ${name}`, () => assert.equal(check({ path: 'README.md', text }).length, 1));
  }
});

it('no page has the markers of a merge conflict', () => {
  assert.deepEqual(
    problems(({ text }) => captures(text, /^([<>]{7} .*)/gm)),
    [],
  );
});
