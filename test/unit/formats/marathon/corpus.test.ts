/** Public Marathon definitions: which are refused and why, and which of their fields are unknown. */
import assert from 'node:assert/strict';
import test from 'node:test';
import { parseYamlDocuments } from '../../../../src/stacks/compose/yaml/tree.ts';
import { readMarathon } from '../../../../src/stacks/formats/marathon/front-end.ts';
import { translate } from '../../../../src/stacks/formats/translate.ts';
import { readData } from '../../../support/shared-data.ts';

const index = readData('marathon/index.json');

test('public definitions are read, except those that Marathon refuses too', { skip: index === null }, () => {
  const units = JSON.parse(index ?? '') as { unit: string; files: string[] }[];
  const refused: Record<string, string> = {};
  const unknown: string[] = [];
  for (const { unit, files } of units) {
    const documents = files.flatMap((file) =>
      parseYamlDocuments(file, readData(`marathon/${unit}/${file}`) ?? ''),
    );
    try {
      const { warnings } = translate(readMarathon, documents, 'shop');
      unknown.push(...warnings.flatMap(({ key, message }) => (message.includes('does not know') ? key : [])));
    } catch (error) {
      refused[unit] = (error as Error).message;
    }
  }
  assert.ok(units.length >= 54);
  assert.deepEqual(refused, {
    '029-raml-app':
      "app.json:27: /foo.container.docker.image: invalid image reference 'mesosphere:marathon/latest': invalid registry address 'mesosphere:marathon'",
  });
  // Marathon has no such fields either.
  assert.deepEqual(unknown, [
    '/pinger-bridge-app.container.docker.requirePorts',
    '/linkerd-viz.maintainer',
    '/springboot.container.docker.type',
  ]);
});
