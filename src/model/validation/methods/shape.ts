/** The form in which the files of this folder describe the methods of an area. */
import type * as z from 'zod';
import type { ApiMethod, ApiParams } from '../../api.ts';
import {
  clusterSpecSchema,
  configSpecSchema,
  networkSpecSchema,
  nodeSpecSchema,
  secretSpecSchema,
} from '../objects.ts';
import { serviceSpecSchema } from '../service-schema.ts';
import { sourceSpecSchema } from '../source.ts';
import { stackDefinitionSchema } from '../stack.ts';

/** Spec schemas by their name in the OpenAPI document. */
export const specSchemas = {
  ClusterSpec: clusterSpecSchema,
  ConfigSpec: configSpecSchema,
  NetworkSpec: networkSpecSchema,
  NodeSpec: nodeSpecSchema,
  SecretSpec: secretSpecSchema,
  ServiceSpec: serviceSpecSchema,
  SourceSpec: sourceSpecSchema,
  StackDefinition: stackDefinitionSchema,
};

export type SpecName = keyof typeof specSchemas;

/** What a check of one level establishes about a `T`. An absent parameter may be filled in as null. */
type Shallow<T> = T extends readonly unknown[]
  ? unknown[]
  : T extends object
    ? object
    : T extends string
      ? string
      : T extends undefined
        ? undefined | null
        : T;

/** One method. */
export interface MethodShape<Params = unknown> {
  readonly summary: string;
  readonly parameters: { readonly [P in keyof Params]-?: z.ZodType<Shallow<Params[P]>> };
  /** The spec of the returned object, or of the objects in the returned list; absent for other results. */
  readonly returns?: SpecName | readonly [SpecName];
}

/** Any of the methods, each checked against its contract. */
export type MethodShapes = { readonly [M in ApiMethod]?: MethodShape<ApiParams<M>> };
