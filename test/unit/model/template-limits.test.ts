/** Templates run on managers and workers, so a short one must not cost much. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  expandTemplate,
  payloadTemplateProblem,
  taskTemplateData,
  templateProblem,
} from '../../../src/model/task-template.ts';
import { expandTask, taskFiles } from '../../../src/worker/core/task-expansion.ts';
import { makeTask, plainDescription } from '../../support/fixtures/worker.ts';

const nested = (open: string, depth: number): string => `${open.repeat(depth)}x${'{{end}}'.repeat(depth)}`;
const plain = taskTemplateData(makeTask({}), plainDescription);
const labelled = { ...plain, Service: { ...plain.Service, Labels: { big: 'x'.repeat(100_000) } } };

test('a template that multiplies its work or its text is invalid', () => {
  const wide = `"${'x'.repeat(50_000)}"`;
  for (const text of [
    nested('{{range $}}', 14),
    '{{printf "%999999999s" ""}}',
    `{{"x"${' | json'.repeat(24)}}}`,
    `{{join ${wide}${' 1'.repeat(25_000)}}}`,
    `{{range split ${wide} ""}}${wide}{{end}}`,
  ])
    for (const problemOf of [templateProblem, payloadTemplateProblem])
      assert.match(problemOf(text) ?? '', /too much work or text/, text.slice(0, 40));
});

test('deep nesting is a syntax error', () => {
  for (const text of [nested('{{if 1}}', 20_000), `{{${'('.repeat(20_000)}1${')'.repeat(20_000)}}}`])
    assert.match(templateProblem(text) ?? '', /nested too deeply/);
});

test('long ordinary templates expand', () => {
  assert.equal(templateProblem('{{.Task.Slot}}{{.Node.ID}}'.repeat(20_000)), null);
  assert.equal(templateProblem('{{json .}} {{printf "%-80s" .Node.ID}}'), null);
  const data = { ...plain, Service: { ...plain.Service, Labels: { a: '1', b: '2' } } };
  const result = expandTemplate('{{range $k, $v := .Service.Labels}}{{$k}}={{$v}} {{end}}', data);
  assert.deepEqual(result, { ok: true, value: 'a=1 b=2 ' });
});

test('the settings of a container share one budget, and so do its files', () => {
  const withEnv = (count: number) =>
    makeTask({ container: { env: Array.from({ length: count }, () => 'A={{.Service.Labels.big}}') } });
  assert.equal(expandTask(withEnv(5), labelled).spec.container.env[4]?.length, 100_002);
  assert.throws(() => expandTask(withEnv(500), labelled), /too much work or text/);

  const file = { name: 'c', uid: '0', gid: '0', mode: 0o444 };
  const task = makeTask({ container: { configs: [{ id: 'c' as never, name: 'c', file }] } });
  const expand = (count: number): number | undefined => {
    const data = Buffer.from('{{.Service.Labels.big}}'.repeat(count)).toString('base64');
    const config = new Map([['c', { data, templating: 'golang' } as never]]);
    return taskFiles(task, labelled, { secret: new Map(), config }).configs.get('c')?.length;
  };
  assert.equal(expand(20), 2_000_000);
  assert.throws(() => expand(1_000), /too much work or text/);
});

test('a subpath is expanded, and must stay inside its volume', () => {
  const expand = (subpath: string) => {
    const mount = {
      type: 'volume',
      source: 'data',
      target: '/d',
      readOnly: false,
      volume: { subpath },
    } as const;
    const task = makeTask({ container: { mounts: [mount] } });
    return expandTask(task, plain).spec.container.mounts[0]?.volume?.subpath;
  };
  assert.equal(expand('of/{{.Task.ID}}'), `of/${plain.Task.ID}`);
  assert.equal(expand('{{ year }}'), '{{ year }}');
  assert.throws(() => expand('{{".."}}/{{.Task.ID}}'), /must be a relative path inside the volume/);
});
