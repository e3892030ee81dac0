/** The schemas of plain settings, from their declarations. */
import * as z from 'zod';
import { TARGET_PERCENT_MAX } from '../settings/limits.ts';
import type { FieldsWith, Table } from '../settings/setting.ts';
import type { Options, ValueType } from '../settings/values.ts';
import type { UseTarget } from '../spec.ts';
import { integer, list, nonEmptyText, number, object, record, text } from './schema.ts';

/** The schema of a table's object. `others` has the schema of each field that declares no value type. */
export function settingsSchema<T, Declared extends Table>(
  table: Declared,
  defaults: Partial<T>,
  others: { readonly [K in Exclude<keyof T, FieldsWith<Declared, { value: object }>>]: z.ZodType<T[K]> },
): z.ZodType<T> {
  const shape = Object.entries(table).map(
    ([field, setting]) =>
      [
        field,
        'value' in setting
          ? withDefault(schemaOf(setting.value), defaults[field as keyof T])
          : others[field as keyof typeof others],
      ] as const,
  );
  return z.strictObject(Object.fromEntries(shape)) as z.ZodType<unknown> as z.ZodType<T>;
}

export function valueSchema<V>(type: ValueType<V>): z.ZodType<V> {
  return schemaOf(type) as z.ZodType<V>;
}

function withDefault(schema: z.ZodType, fallback: unknown): z.ZodType {
  return fallback === undefined ? schema.optional() : schema.default(fallback);
}

const flag = z.boolean();
const texts = list(text);
const textMap = record(text);
const percentage = text.regex(/^\d{1,4}(\.\d{1,4})?%$/, 'must be a whole number or a percentage such as 25%');

function schemaOf(type: ValueType): z.ZodType {
  switch (type.kind) {
    case 'boolean':
      return flag;
    case 'text':
      return text;
    case 'non-empty text':
      return nonEmptyText;
    case 'bytes':
    case 'cpus':
      return integer(0);
    case 'integer':
      return integer(type.min, type.max);
    case 'number':
    case 'duration':
      return number(type.min, type.max);
    case 'ratio':
      return number(0, 1);
    case 'percentage':
      return number(0, 100);
    case 'choice':
      return z.enum(type.choices);
    case 'task count':
      return z.union([integer(0), percentage]);
    case 'target':
      return object<UseTarget>({
        percent: integer(1, TARGET_PERCENT_MAX).optional(),
        amount: integer(1).optional(),
      });
    case 'list':
      return texts;
    case 'map':
      return textMap;
    case 'options':
      return optionsSchema(type);
  }
}

function optionsSchema({ members, defaults }: Options): z.ZodType {
  const shape: Record<string, z.ZodType> = {};
  for (const [field, { value, needed }] of Object.entries(members))
    shape[field] = needed === undefined ? withDefault(schemaOf(value), defaults[field]) : schemaOf(value);
  return z.strictObject(shape);
}
