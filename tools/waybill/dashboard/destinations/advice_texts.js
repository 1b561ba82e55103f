// The server's advice on errors (cures.cpp) and losses (losses.cpp) in Chinese, by its English words.

export const kChineseAdvice = new Map([
  ["see the log of the service that has the handlers", "请查看处理程序所在服务的日志"],
  [
    "give the service a handler for that type, or for * to ignore all other types",
    "请为该类型添加处理程序，或为 * 添加一个以忽略其他所有类型",
  ],
  [
    "install the program, or correct its path and permissions for the relay's user",
    "请安装该程序，或为 relay 的用户修正其路径和权限",
  ],
  ["add it to the relay's allowed destinations, or give it another URL", "请将它加入 relay 允许的目标，或改用其他 URL"],
  ["start the subscribers that its URL requires", "请启动其 URL 所要求的订阅者"],
  [
    "trim the streams that have been read, or raise Redis's maxmemory",
    "请裁剪已读取的 stream，或调高 Redis 的 maxmemory",
  ],
  [
    "that key of Redis is not a stream: rename it, or put another name into the URL",
    "Redis 中的该键不是 stream：请将其改名，或在 URL 中改用其他名称",
  ],
  [
    "find what blocks its handler and restart the program, or raise its lease",
    "请查明处理程序阻塞的原因并重启程序，或延长其租约",
  ],
  ["allow its user that command and that key in Redis's ACL", "请在 Redis 的 ACL 中允许其用户使用该命令和该键"],
  ["put the stream's primary into its URL", "请在其 URL 中填写该 stream 的主节点"],
  ["start the missing replicas, or lower replicas= in its URL", "请启动缺少的副本，或调低其 URL 中的 replicas="],
  [
    "give the relay AWS credentials, or mend the source of them that the error names",
    "请为 relay 提供 AWS 凭证，或修复错误中提到的凭证来源",
  ],
  ["create it, or correct the region, account and name in its URL", "请创建它，或修正其 URL 中的区域、账号和名称"],
  [
    "enable the key, and allow the relay kms:GenerateDataKey and kms:Decrypt on it",
    "请启用该密钥，并授予 relay 对它的 kms:GenerateDataKey 和 kms:Decrypt 权限",
  ],
  ["set the clock of the relay's machine, as with NTP", "请校准 relay 所在机器的时钟，例如使用 NTP"],
  ["put the address that it redirects to into its URL", "请在其 URL 中填写重定向后的地址"],
  [
    "if the receiver has retired this address, set another one, or else cancel the refused events",
    "如果接收方已停用此地址，请改用其他地址，否则请取消被拒绝的事件",
  ],
  ["the receiver asks for fewer requests: set a rate for it", "接收方要求减少请求：请为它设置速率上限"],
  [
    "the service behind this address fails or is overloaded: see its log",
    "此地址背后的服务出现故障或过载：请查看其日志",
  ],
  ["check the proxy's address and credentials", "请检查代理的地址和凭证"],
  ["check its credentials, and what they may do at the destination", "请检查其凭证，以及该凭证在目标处的权限"],
  ["correct the host's name in its URL, or the relay's DNS", "请修正其 URL 中的主机名，或 relay 的 DNS 配置"],
  [
    "nothing listens there: start the destination, or correct host and port in its URL",
    "该地址无人监听：请启动目标服务，或修正其 URL 中的主机和端口",
  ],
  [
    "renew the certificate, or name its authority with ca_file= in its URL",
    "请更新证书，或在其 URL 中用 ca_file= 指定证书颁发机构",
  ],
  ["check that the scheme and the port of its URL fit each other", "请检查其 URL 的协议与端口是否匹配"],
  [
    "the destination hangs or is slow: see its log, or raise timeout= in its URL",
    "目标无响应或过慢：请查看其日志，或调高其 URL 中的 timeout=",
  ],
  ["check that the host runs, and the network and firewall on the way", "请检查主机是否在运行，以及沿途的网络和防火墙"],
  ["check the program that reads the relay's output", "请检查读取 relay 输出的程序"],
  ["check that the destination runs, and see its log", "请检查目标是否在运行，并查看其日志"],
  [
    "let the broker keep messages for longer, or keep the source running",
    "请延长消息代理保留消息的时间，或让来源保持运行",
  ],
  [
    "raise max_events or max_bytes, or see why the relay falls behind",
    "请调高 max_events 或 max_bytes，或查明 relay 滞后的原因",
  ],
  [
    "put again what producers still have of that time, and have the storage checked",
    "请重新写入生产者仍保留的该时段事件，并检查存储设备",
  ],
  ["put again what producers still have of that time", "请重新写入生产者仍保留的该时段事件"],
]);
