import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { parseYamlDocuments } from '../../../../src/stacks/compose/yaml/tree.ts';
import { readKubernetes } from '../../../../src/stacks/formats/kubernetes/front-end.ts';
import { translate } from '../../../../src/stacks/formats/translate.ts';
import { readData } from '../../../support/shared-data.ts';

const index = readData('kubernetes/index.json');

const REFUSALS: Readonly<Record<string, RegExp>> = {
  '004-examples-mysql-cinder': /^mysql\.yaml:31: .*cinder: swarmd cannot attach a cloud disk/,
  '079-gke-sctp': /^sctp-deployment\.yaml:33: .*containerPort must be a number, but is "PORT"/,
};

test('public manifests have no unknown field, and only those that cannot run are refused', {
  skip: index === null,
}, () => {
  const refused: string[] = [];
  for (const { unit, files } of JSON.parse(index ?? '') as { unit: string; files: string[] }[]) {
    const documents = files.flatMap((file) =>
      parseYamlDocuments(file, readData(`kubernetes/${unit}/${file}`) ?? ''),
    );
    try {
      const { warnings } = translate(readKubernetes, documents, 'shop');
      assert.deepEqual(
        warnings.filter(({ message }) => message.includes('does not know this field')),
        [],
        unit,
      );
    } catch (error) {
      if (!(error instanceof SwarmdError)) throw error;
      assert.match(error.message, REFUSALS[unit] ?? /^$/);
      refused.push(unit);
    }
  }
  assert.deepEqual(refused, Object.keys(REFUSALS));
});
