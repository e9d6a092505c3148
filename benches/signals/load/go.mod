module load

go 1.27

require github.com/klauspost/compress v1.21.1
