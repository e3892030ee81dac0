/** Every field of the service, node and cluster schemas is drawn by the mix, or listed as irrelevant. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isObject } from '../../../src/base/is-object.ts';
import { clusterSpecSchema, nodeSpecSchema } from '../../../src/model/validation/objects.ts';
import { type JsonSchema, jsonSchemaOf } from '../../../src/model/validation/schema.ts';
import { parseServiceSpec } from '../../../src/model/validation/service.ts';
import { serviceSpecSchema } from '../../../src/model/validation/service-schema.ts';
import { Dice, drawWith, variedDraws } from '../draws.ts';
import { clusterSettings, nodeSettings } from './cluster-settings.ts';
import { drawFeatures } from './features.ts';
import { irrelevantFields } from './irrelevant-fields.ts';
import { cook } from './recipe.ts';
import { newRecipe } from './service-settings.ts';

const SEEDS = 1_000;

const child = (path: string, key: string): string => (key === 'container' ? key : `${path}.${key}`);

function fieldsOf(schema: JsonSchema, path: string): string[] {
  const { properties, items, oneOf, anyOf = oneOf, $ref } = schema;
  assert.equal($ref, undefined, `${path} hides its fields behind a reference`);
  if (Array.isArray(anyOf)) return anyOf.flatMap((one: JsonSchema) => fieldsOf(one, path));
  if (isObject(items)) return fieldsOf(items, path);
  if (!isObject(properties)) return [path];
  return Object.entries(properties).flatMap(([key, one]) => fieldsOf(one as JsonSchema, child(path, key)));
}

function pathsOf(value: unknown, path: string): string[] {
  if (Array.isArray(value)) return value.flatMap((item) => pathsOf(item, path));
  if (!isObject(value)) return value === undefined ? [] : [path];
  return [path, ...Object.entries(value).flatMap(([key, one]) => pathsOf(one, child(path, key)))];
}

/** What a seed sets itself, without defaults and without the settings that validation refuses. */
function drawnBy(seed: number): string[] {
  const dice = new Dice(seed);
  const { kinds, settings } = drawFeatures(dice, drawWith(seed, variedDraws(seed)));
  const recipe = newRecipe(dice, { name: 'b', other: 'a' }, dice.oneOf('replicated', ...kinds), settings);
  cook(recipe, parseServiceSpec);
  return [
    ...pathsOf([...recipe.values()], 'service'),
    ...Object.values(nodeSettings).flatMap((setting) => pathsOf(setting(dice), 'node')),
    ...clusterSettings.flatMap((setting) => pathsOf(setting(dice), 'cluster')),
  ];
}

const schemas = { service: serviceSpecSchema, node: nodeSpecSchema, cluster: clusterSpecSchema };
const fields = new Set(
  Object.entries(schemas).flatMap(([name, schema]) => fieldsOf(jsonSchemaOf(schema), name)),
);
const drawn = new Set(Array.from({ length: SEEDS }, (_, seed) => drawnBy(seed)).flat());
const listed = Object.values(irrelevantFields).flat();
const covers = (path: string, field: string): boolean => `${field}.`.startsWith(`${path}.`);

test('every spec field is drawn or listed as irrelevant', (t) => {
  const undrawn = [...fields.difference(drawn)];
  t.diagnostic(`${fields.size - undrawn.length} of ${fields.size} fields are drawn`);
  const missing = undrawn.filter((field) => !listed.some((path) => covers(path, field)));
  assert.deepEqual(
    missing,
    [],
    `draw these in test/sim/mix, or list them in irrelevant-fields.ts: ${missing.join(', ')}`,
  );
});

test('a field that is listed as irrelevant exists and is not drawn', () => {
  const stale = listed.filter(
    (path) => drawn.has(path) || !fields.values().some((field) => covers(path, field)),
  );
  assert.deepEqual(stale, []);
});
