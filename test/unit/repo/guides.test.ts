/** The runner of guides reads pages as a reader does, and no guide escapes it. */
import assert from 'node:assert/strict';
import { basename } from 'node:path';
import { it } from 'node:test';
import { readSources } from '../../../tools/imports/check.ts';
import { isShownBy, stepsOf } from '../../programs/guides/lib/page.ts';

const block = (language: string, text: string): string => `\n\n\`\`\`${language}\n${text}\n\`\`\`\n`;

it('each guide has a setup, and every command that it shows is a step', () => {
  const [index] = readSources('docs/README.md');
  const nextSteps = index?.text.match(/(?<=^\d+\. \[.*\]\()guides\/.*\.md/gm) ?? assert.fail('no next steps');
  const pages = ['essentials/*.md', 'start/tutorial.md', ...nextSteps].map((page) => `docs/${page}`);
  for (const { path, text } of readSources(...pages)) {
    const [setup] = readSources(`test/programs/guides/${basename(path, '.md')}.ts`);
    assert.ok(setup?.text.includes(`page: '${path}'`), `${path} has no setup`);
    assert.equal(stepsOf(text).length, text.match(/^[> ]*\w*\$ /gm)?.length, path);
  }
});

it('files and their changes belong to the next command', () => {
  const page = [
    `Save this as \`a\`:${block('yaml', 'x\ny')}`,
    `An example of \`b\`:${block('yaml', 'b')}`,
    `Change \`a\`:${block('diff', ' x\n-y\n+z')}`,
    block('console', 'laptop$ cat \\\n  a\nx\n$ false # fails'),
  ];
  const edits = [
    { path: 'a', from: null, to: 'x\ny\n' },
    { path: 'a', from: 'x\ny\n', to: 'x\nz\n' },
  ];
  assert.deepEqual(stepsOf(page.join('')), [
    { machine: 'laptop', edits, command: 'cat \\\n  a', exitCode: 0, shown: 'x\n' },
    { machine: 'server1', edits: [], command: 'false # fails', exitCode: 1, shown: '' },
  ]);
});

it('output matches in whole, adjacent lines, unless the page marks a gap', () => {
  const printed = 'NAME   STATE\nweb    1/2\ndb     1/1\n';
  for (const shown of ['', 'web 1/2', 'NAME …\n…\ndb 1/1']) assert.ok(isShownBy(shown, printed), shown);
  for (const shown of ['web', '1/2', 'web 1.2', 'NAME …\ndb 1/1', 'web … 1/1'])
    assert.ok(!isShownBy(shown, printed), shown);
});

it('a page must show or elide each note and warning', () => {
  const printed = 'note: a\ndone\nwarning: b\n';
  for (const shown of ['…', '…\ndone\n…', 'note: a\ndone\nwarning: …'])
    assert.ok(isShownBy(shown, printed), shown);
  for (const shown of ['', 'done', '…\ndone', 'done\n…']) assert.ok(!isShownBy(shown, printed), shown);
});
