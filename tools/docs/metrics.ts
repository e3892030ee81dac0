/** Generates the metric reference from the metric definitions. */
import { metricGroups } from '../../src/model/metrics.ts';
import { code, table } from './markdown.ts';

export function metricReference(): string {
  const sections = metricGroups.map(([heading, definitions]) => {
    const rows = Object.entries(definitions).map(([name, { type, labels, help }]) => [
      code(name),
      type,
      labels.map(code).join(', '),
      help,
    ]);
    return `### ${heading}\n\n${table(['metric', 'type', 'labels', 'meaning'], rows)}`;
  });
  return sections.join('\n\n');
}
