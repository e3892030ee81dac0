import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { SwarmdError } from '../../../src/base/errors.ts';
import { ERRORS_MAX, REREADS_MAX } from '../../../src/stacks/compose/collect-errors.ts';
import { load, type LoadOptions } from '../../support/fixtures/stack-files.ts';

/** Lines of a file, each in a valid form and optionally an invalid one. */
const LINES: readonly (readonly [right: string, wrong?: string])[] = [
  ['name: shop', 'nmae: shop'],
  ['version: "3"', 'versoin: "3"'],
  ['services:'],
  ['  a:'],
  ['    image: a', '    imge: a'],
  ['    ports: ["80:80", "81:81", "82:82"]', '    ports: ["80:80", "x:81", "82:y"]'],
  ['    networks: [front]', '    networks: [frnt]'],
  ['    deploy:'],
  ['      replicas: 2', '      replicas: two'],
  ['      resources: {limits: {memory: 1G, cpus: "1"}}', '      resources: {limits: {memory: 1X, cpu: "1"}}'],
  ['  b:'],
  ['    image: b', '    image: "B:${TAG?tell the tag}"'],
  ['    secrets: [{source: key, target: k}]', '    secrets: [{surce: key, target: k}]'],
  ['    volumes: ["data:/data"]', '    volumes: [{source: data, typ: volume}]'],
  ['    healthcheck: {test: "true", interval: 3s}', '    healthcheck: {test: ["true"], interval: 3 parsecs}'],
  ['  c: {image: "c:1", networks: [back]}', '  c: {image: "C:1", networks: [back]}'],
  ['  d: {runtime: docker, image: d, command: d}', '  d: {runtime: podman, command: d}'],
  ['  e: {extends: {service: a}}', '  e: {extends: {service: aa}}'],
  ['  f: {image: f}', '  a: {image: f}'],
  ['  g: {image: g}', '  "g g": {image: g}'],
  ['  h: {image: h}', '  h: {tty: maybe}'],
  ['networks: {front: {}, back: {}}', 'network: {front: {}, back: {}}'],
  ['secrets: {key: {content: x}}', 'secrets: {key: {file: ./none}}'],
  ['volumes: {data: {}}', 'volumes: [data]'],
];

/** The errors of the file whose lines at `wrong` are wrong. */
function mistakes(wrong: ReadonlySet<number>, options: LoadOptions = {}): string[] {
  const text = LINES.map(([right, other], i) => (wrong.has(i) ? (other ?? right) : right)).join('\n');
  return told(text, options);
}

function told(text: string | readonly string[], options: LoadOptions = {}): string[] {
  try {
    load(text, options);
    return [];
  } catch (error) {
    assert.ok(error instanceof SwarmdError, String(error));
    const [first = '', ...lines] = error.message.split('\n');
    return lines.length === 0 ? [first] : lines.map((line) => line.trim());
  }
}

describe('errors in compose files', () => {
  it('are each reported as if alone, without follow-up errors', async () => {
    const alone = LINES.map(([, wrong], i) => (wrong === undefined ? [] : mistakes(new Set([i]))));
    assert.deepEqual(mistakes(new Set()), []);
    for (const [i, [, wrong]] of LINES.entries())
      assert.equal((alone[i]?.length ?? 0) > 0, wrong !== undefined, wrong ?? '');
    const all = LINES.flatMap(([, wrong], i) => (wrong === undefined ? [] : i));
    // A line has at most two errors.
    const choice = fc.subarray(all, { maxLength: ERRORS_MAX / 2 - 1 });
    await fc.assert(
      fc.property(choice, (wrong) => {
        assert.deepEqual(
          mistakes(new Set(wrong)),
          wrong.flatMap((i) => alone[i] ?? []),
        );
      }),
    );
  });

  it('are reported once if equal, with every line', () => {
    const service = '{image: x, volumes: ["data:/x"]}';
    assert.deepEqual(told(`services:\n  a: ${service}\n  b: ${service}\n  c: ${service}`), [
      'compose.yml:2: services.a.volumes[0]: the volume "data" is not declared under top-level `volumes`. (also in line 3, 4)',
    ]);
    const shared =
      'x-app: &app\n  tyt: true\nservices:\n  a: {<<: *app, image: x}\n  b: {<<: *app, image: x}';
    assert.deepEqual(told(shared), ['compose.yml:2: unknown key "services.a.tyt". Did you mean "tty"?']);
  });

  it('are reported for all files, in file order', () => {
    const files = { '/cwd/base.yml': 'services:\n  base:\n    image: x\n    restart: never\n' };
    const first = 'services:\n  web: {extends: {file: base.yml, service: base}, tty: 7}';
    assert.deepEqual(
      told([first, 'services:\n  db:\n    imge: x'], { files }).map((line) => line.split(' ', 2).join(' ')),
      [
        'compose.yml:2: services.web.tty',
        '/cwd/base.yml:4: services.web.restart',
        'compose-2.yml:3: unknown',
      ],
    );
    const lost = 'include: [none.yml]\nservices: {web: {image: x, networks: [of-none]}}';
    assert.deepEqual(told(lost), ['compose.yml:1: include[0]: no such file: /cwd/none.yml']);
    assert.equal(told('servces:\n  web: {image: x, tyt: true}').length, 2);
  });

  it('are reported up to a limit', () => {
    const services = Array.from({ length: ERRORS_MAX + 5 }, (_, i) => `  s${i}: {image: x, k${i}: x}`);
    const lines = told(`services:\n${services.join('\n')}`);
    assert.equal(lines.length, ERRORS_MAX + 1);
    assert.equal(lines.at(-1), 'there may be more');
    const long = `# ${'x'.repeat(REREADS_MAX)}\nservices: {a: {imge: x}, b: {imge: x}}`;
    assert.deepEqual(told(long).slice(-1), ['there may be more']);
  });
});
