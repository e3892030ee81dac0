/** Runs a front end on parsed documents. */
import type { StackPlan } from '../compose/load-stack.ts';
import type { YamlNode } from '../compose/yaml/tree.ts';
import { Field } from './field.ts';
import { Report } from './report.ts';
import { type ClusterFacts, type FrontEnd, StackBuilder } from './stack-builder.ts';

/** Throws a COMPOSE error that lists all errors found. */
export function translate(
  frontEnd: FrontEnd,
  documents: readonly YamlNode[],
  name: string,
  cluster?: ClusterFacts,
): StackPlan {
  const report = new Report();
  const stack = new StackBuilder(name, cluster);
  const fields = documents.map((node) => new Field(node, '', report));
  report.attempt(() => frontEnd(fields, stack));
  report.throwErrors();
  return stack.plan(report.warnings);
}
