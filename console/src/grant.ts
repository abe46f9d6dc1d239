/** The commands with which an administrator lets a user read one type. The role `view` omits Secrets, nodes and custom types. */

import type { TypeName } from "./route";

/** Without a namespace, the commands cover the whole cluster. */
export function buildGrant(user: string, { group, plural }: TypeName, namespace: string): string[] {
  const resource = group ? `${plural}.${group}` : plural;
  const account = user.match(/^system:serviceaccount:([^:]+:[^:]+)$/)?.[1];
  const subject = account ? `--serviceaccount=${account}` : `--user=${user}`;
  const name = `read-${resource}-${(account ?? user).replace(/[^\w.@:-]/g, "-")}`;
  const [role, scope] = namespace ? ["role", [`--namespace=${namespace}`]] : ["clusterrole", []];
  return [
    [role, name, "--verb=get,list,watch", `--resource=${resource}`, ...scope],
    [`${role}binding`, name, `--${role}=${name}`, subject, ...scope],
  ].map((words) => `kubectl create ${words.map(quote).join(" ")}`);
}

/** Quotes a word for a shell. */
const quote = (word: string) => (/^[\w.,@:=/-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
