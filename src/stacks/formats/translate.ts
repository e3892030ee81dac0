/** Runs a front end on parsed documents. */
import type { StackPlan } from '../compose/load-stack.ts';
import type { StackWarning } from '../compose/yaml/reader.ts';
import type { YamlNode } from '../compose/yaml/tree.ts';
import { Field } from './field.ts';
import { Report } from './report.ts';
import { type ClusterFacts, type FrontEnd, StackBuilder } from './stack-builder.ts';

/** The warnings are in the order of the files. Throws a COMPOSE error that lists all errors found. */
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
  const files = new Map(documents.map(({ mark }, i) => [mark.file, i]));
  const rank = ({ file }: StackWarning): number => files.get(file) ?? 0;
  return stack.plan(report.warnings.toSorted((a, b) => rank(a) - rank(b) || a.line - b.line));
}
