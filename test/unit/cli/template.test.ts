import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { SwarmdError } from '../../../src/base/errors.ts';
import { formatTable } from '../../../src/cli/output/format.ts';
import { formatBytes, formatDuration } from '../../../src/model/quantities.ts';
import { renderTemplate, templateFields } from '../../../src/cli/output/template.ts';
import { TestCli } from '../../support/cli.ts';
import { familiarImage } from '../../../src/model/summary/texts.ts';
import { humanDuration, comparePlainNames, naturalCompare } from '../../../src/presentation/format.ts';

const service = {
  id: 'abc',
  spec: { name: 'web', labels: { tier: 'front', zone: 'a' }, task: { container: { image: 'nginx:1' } } },
  ports: [{ port: 80 }, { port: 443 }],
  empty: [],
  count: 3,
};

describe('templates written for docker’s objects', () => {
  const object = {
    meta: { version: 7, createdAt: 0, updatedAt: 1_000 },
    spec: { mode: { kind: 'replicated', replicas: 3 }, task: { placement: { maxReplicasPerNode: 2 } } },
    status: { address: '10.0.0.1' },
    description: { engineVersion: '28.2.2' },
  };
  for (const [template, text] of [
    ['{{.Version.Index}} {{.CreatedAt}}', '7 1970-01-01T00:00:00.000Z'],
    ['{{.Spec.Mode.Replicated.Replicas}}', '3'],
    ['{{if .Spec.Mode.Global}}global{{else}}replicated{{end}}', 'replicated'],
    ['{{.Spec.TaskTemplate.Placement.MaxReplicas}}', '2'],
    ['{{.Status.Addr}} {{.Description.Engine.EngineVersion}}', '10.0.0.1 28.2.2'],
  ] as const) {
    it(template, () => {
      assert.equal(renderTemplate(template, object), text);
    });
  }
});

describe('templates', () => {
  for (const [template, text] of [
    ['plain', 'plain'],
    ['{{.ID}}', 'abc'],
    ['{{ .Spec.Name }}!', 'web!'],
    ['{{.Spec.TaskTemplate.ContainerSpec.Image}}', 'nginx:1'],
    ['{{json .Spec.Labels}}', '{"tier":"front","zone":"a"}'],
    ['{{.Spec.Labels}}', 'map[tier:front zone:a]'],
    ['{{index .Spec.Labels "tier"}}', 'front'],
    ['{{.Spec.Name | upper | printf "%q"}}', '"WEB"'],
    ['{{range .Ports}}{{.Port}},{{end}}', '80,443,'],
    ['{{range .Empty}}x{{else}}none{{end}}', 'none'],
    ['{{if .Count}}some{{else}}none{{end}}', 'some'],
    ['{{if eq .Count 4}}four{{else if eq .Count 3}}three{{end}}', 'three'],
    ['{{with .Spec}}{{.Name}}{{end}}', 'web'],
    ['{{len .Ports}} {{truncate .ID 2}}', '2 ab'],
    ['{{join (split "a-b" "-") "+"}}', 'a+b'],
    ['a  {{- " b" -}}  c', 'a bc'],
    ['{{.Nothing}}', '<no value>'],
    ['{{/* a comment */}}x\\ty', 'x\ty'],
    ['{{printf "%-5s|" .ID}}', 'abc  |'],
    ['{{range .Ports}}{{$.ID}}{{end}}', 'abcabc'],
  ] as const) {
    it(template, () => {
      assert.equal(renderTemplate(template, service), text);
    });
  }

  for (const [template, why] of [
    ['{{.ID', /not closed by }}/],
    ['{{if .ID}}x', /{{end}} is missing/],
    ['{{end}}', /nothing to end/],
    ['{{frobnicate .ID}}', /no function "frobnicate"/],
    ['{{.ID.Sub}}', /cannot read field "Sub" of a scalar value/],
    ['{{}}', /an action is empty/],
    ['{{(.ID}}', /not closed/],
  ] as const) {
    it(`refuses ${template}`, () => {
      assert.throws(() => renderTemplate(template, service), why);
    });
  }

  it('never fails otherwise, whatever the text', async () => {
    const parts = fc.array(
      fc.constantFrom(
        '{{',
        '}}',
        '.ID',
        ' ',
        '|',
        '(',
        ')',
        '"',
        'json',
        'if',
        'end',
        'range',
        '-',
        '$',
        'x',
        '`',
      ),
    );
    await fc.assert(
      fc.property(parts, (pieces) => {
        try {
          renderTemplate(pieces.join(''), service);
        } catch (error) {
          assert.ok(error instanceof SwarmdError, `${pieces.join('')}: ${String(error)}`);
        }
      }),
      { numRuns: 500 },
    );
  });

  it('know their fields', () => {
    assert.deepEqual(templateFields('{{.ID}} {{upper .Name}} {{.ID}}'), ['ID', 'Name']);
  });
});

describe('output', () => {
  it('formats durations, sizes and images', () => {
    assert.deepEqual([500, 1000, 59_000, 60_000, 600_000, 3_600_000, 90_000_000].map(humanDuration), [
      'less than a second',
      '1 second',
      '59 seconds',
      'about a minute',
      '10 minutes',
      'about an hour',
      '25 hours',
    ]);
    assert.deepEqual([0, 500, 90_000, 3_600_000].map(formatDuration), ['0s', '500ms', '1m30s', '1h']);
    assert.deepEqual([512, 1024, 1.5 * 1024 ** 3].map(formatBytes), ['512B', '1KiB', '1.5GiB']);
    assert.equal(familiarImage('docker.io/library/nginx:1@sha256:00'), 'nginx:1');
  });

  it('orders names as people do', () => {
    assert.deepEqual(['web.10', 'web.2', 'api.1'].toSorted(naturalCompare), ['api.1', 'web.2', 'web.10']);
  });

  it('orders plain names as the collator does', async () => {
    const collator = new Intl.Collator('en', { numeric: true });
    const near = fc.string({ unit: fc.constantFrom(...'aAbZ0019_-:./'.split('')), maxLength: 5 });
    const any = fc.stringMatching(/^[\w:./-]{0,30}$/);
    await fc.assert(
      fc.property(fc.oneof(near, any), fc.oneof(near, any), near, (start, a, b) => {
        for (const other of [start + b, start.toUpperCase() + a, `${start}0${a}`])
          assert.equal(comparePlainNames(start + a, other), collator.compare(start + a, other));
      }),
      { numRuns: 5_000 },
    );
  });

  it('pads columns and leaves no blanks at the end of a line', () => {
    assert.equal(
      formatTable(
        new TestCli().cliEnv(),
        ['A', 'B'],
        [
          ['1', ''],
          ['long', 'x'],
        ],
      ),
      'A      B\n1\nlong   x\n',
    );
  });
});
