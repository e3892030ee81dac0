/** The guarantees that schema.ts adds to zod, and which modules may load the libraries. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import test from 'node:test';
import { integer, list, object, parse, record, text } from '../../../src/model/validation/schema.ts';
import { readChannelParams } from '../../../src/model/validation/task-io-schema.ts';

const sample = object<{ name: string; count?: number; labels: Readonly<Record<string, string>> }>({
  name: text,
  count: integer(0).optional(),
  labels: record(text).default({}),
});

test('keys are in the order of the schema, and undefined members are dropped', () => {
  const parsed = parse(sample, {
    labels: { b: '', c: undefined, a: '' },
    count: undefined,
    x: undefined,
    name: '',
  });
  assert.ok(parsed.ok);
  assert.deepEqual(Object.keys(parsed.value), ['name', 'labels']);
  assert.deepEqual(Object.keys(parsed.value.labels), ['b', 'a']);
});

test('__proto__ is an ordinary key of a record, and an unknown field of an object', () => {
  const parsed = parse(sample, JSON.parse('{"name":"","labels":{"__proto__":"x"}}'));
  assert.ok(parsed.ok);
  assert.deepEqual(Object.entries(parsed.value.labels), [['__proto__', 'x']]);
  assert.equal(parse(sample, JSON.parse('{"name":"","labels":{"__proto__":{}}}')).ok, false);
  assert.equal(parse(sample, JSON.parse('{"name":"","__proto__":{}}')).ok, false);
});

test('each problem is reported once with its path, unknown fields first', () => {
  assert.deepEqual(parse(sample, { count: -1.5, labels: { a: '\0' }, x: 1 }), {
    ok: false,
    hasUnknownField: true,
    reason:
      'x: unknown field; the fields are name, count, labels; name: is missing; ' +
      'count: expected a whole number of 0 or more, not number -1.5; labels.a: must not contain NUL characters',
  });
});

test('an exec channel without a command is rejected', () => {
  assert.deepEqual(readChannelParams({ ref: 'web', purpose: { kind: 'exec' } }), {
    ok: false,
    reason: 'purpose.command: is missing',
  });
});

test('very deep or very long invalid input is rejected without throwing', () => {
  assert.equal(parse(sample, JSON.parse(`${'['.repeat(50_000)}${']'.repeat(50_000)}`)).ok, false);
  assert.equal(parse(list(list(text)), [Array.from({ length: 200_000 }, () => 1)]).ok, false);
});

function librariesLoadedBy(module: string): string {
  const script = `
    import { registerHooks } from 'node:module';
    const loaded = new Set();
    registerHooks({ resolve(specifier, context, next) {
      if (/^(zod|re2js)/.test(specifier)) loaded.add(specifier);
      return next(specifier, context);
    } });
    await import('${new URL(`../../../src/${module}`, import.meta.url).href}');
    process.stdout.write([...loaded].join());`;
  return execFileSync(process.execPath, ['--input-type=module', '--eval', script], { encoding: 'utf8' });
}

test('the CLI, the API client and the data plane start without zod and re2js', () => {
  assert.equal(librariesLoadedBy('model/validation/service.ts'), 'zod');
  for (const module of ['cli/main.ts', 'http/client.ts', 'data-plane/main.ts'])
    assert.equal(librariesLoadedBy(module), '', module);
});
