/** Label and field selectors. */

type Labels = Record<string, string>;

export interface Selector {
  matchLabels?: Labels;
  matchExpressions?: { key: string; operator: string; values?: string[] }[];
}

/** Returns the text for the parameter `labelSelector`. */
export function formatSelector({ matchLabels = {}, matchExpressions = [] }: Selector): string {
  const expressions = matchExpressions.map(({ key, operator, values = [] }) => {
    if (operator === "In" || operator === "NotIn") return `${key} ${operator.toLowerCase()} (${values.join(",")})`;
    return operator === "Exists" ? key : `!${key}`;
  });
  return [...Object.entries(matchLabels).map(([key, value]) => `${key}=${value}`), ...expressions].join(",");
}

/** Returns the encoded parameter `fieldSelector` for one value. Names of roles, for example, can contain `=` and `,`. */
export const matchField = (field: string, value: string) => encodeURIComponent(`${field}=${value.replace(/[\\,=]/g, "\\$&")}`);

export function isSelected({ matchLabels = {}, matchExpressions = [] }: Selector, labels: Labels = {}): boolean {
  return (
    Object.entries(matchLabels).every(([key, value]) => labels[key] === value) &&
    matchExpressions.every(({ key, operator, values }) => {
      const value = labels[key];
      const isFound = value !== undefined && (!operator.endsWith("In") || Boolean(values?.includes(value)));
      return isFound !== operator.includes("Not");
    })
  );
}
